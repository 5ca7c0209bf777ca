# Written by `tideline watch`; docs/formats/fleet.md describes the keys.
version: 1
cluster: cluster.yaml
models:
  - name: model
    file: "models/m.onnx"
    config: "models/m.yaml"
    input: sample.jpg
events:
  - {file: "events.jsonl"}
tasks:
  - name: "camera1"
    model: model
    source: gateway
    rate: 5/s
    deadline: 1s
    frames: "http://127.0.0.1:37819/1"
