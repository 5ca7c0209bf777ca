# Written by `tideline watch`; docs/formats/fleet.md describes the keys.
version: 1
cluster: cluster.yaml
models:
  - name: model
    file: "models/model.onnx"
    config: "models/model.yaml"
events:
  - {file: "all.jsonl"}
  - {file: "alarms.jsonl", changes: true, cooldown: 60min}
tasks:
  - name: "pump"
    model: model
    source: gateway
    rate: 4/s
    deadline: 30s
    frames: {listen: "127.77.0.76:27430", fields: ["flow", "heat"]}
