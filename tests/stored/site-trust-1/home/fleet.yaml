# Written by `tideline watch`; docs/formats/fleet.md describes the keys.
version: 1
cluster: cluster.yaml
models:
  - name: model
    file: "models/pump.onnx"
    config: "models/pump.yaml"
tasks:
  - name: "pump"
    model: model
    source: gateway
    rate: 1/s
    deadline: 30s
    frames: {listen: "127.77.0.73:27430", fields: ["v"]}
