# Written by `tideline watch`; docs/formats/fleet.md describes the keys.
version: 1
cluster: cluster.yaml
models:
  - name: model
    file: "models/model.onnx"
    config: "models/model.yaml"
events:
  - {file: "../events.jsonl"}
tasks:
  - name: "named"
    model: model
    source: gateway
    rate: 50/s
    deadline: 1s
    frames: {sensor: pump, file: "../today.csv"}
  - name: "plain"
    model: model
    source: gateway
    rate: 50/s
    deadline: 1s
    frames: "../today.csv"
  - name: "modern"
    model: model
    source: gateway
    rate: 50/s
    deadline: 1s
    frames: "../utf8.csv"
