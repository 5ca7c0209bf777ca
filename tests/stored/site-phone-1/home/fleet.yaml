# Written by `tideline watch`; docs/formats/fleet.md describes the keys.
version: 1
cluster: cluster.yaml
models:
  - name: model
    file: "models/model.onnx"
    config: "models/model.yaml"
events:
  - {file: "all.jsonl"}
  - {post: "http://127.77.0.126:27432/news", format: ntfy}
  - {post: "http://127.77.0.126:27432/reminders", format: ntfy, cooldown: 1s}
tasks:
  - name: "pump"
    model: model
    source: gateway
    rate: 4/s
    deadline: 30s
    frames: {listen: "127.77.0.126:27430", fields: ["pump_flow"]}
