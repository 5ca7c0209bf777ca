# Written by `tideline watch`; docs/formats/fleet.md describes the keys.
version: 1
cluster: cluster.yaml
models:
  - name: model
    file: "models/yolov8n.onnx"
    config: model.yaml
    input: sample.jpg
  - name: pump
    file: "models/pump/model.onnx"
    config: "models/pump/model.yaml"
events:
  - {file: "all.jsonl", except_tasks: ["kitchen"]}
  - {post: "http://127.0.0.1:7600/pumps", format: ntfy, tasks: ["pumps"]}
tasks:
  - name: "door"
    model: model
    source: gateway
    rate: 1/s
    deadline: 1s
    frames: "http://127.0.0.1:44987/mjpeg"
    classes: ["person"]
  - name: "kitchen"
    model: model
    source: gateway
    rate: 1/s
    deadline: 1s
    frames: "http://127.0.0.1:44987/mjpeg"
  - name: "pumps"
    model: pump
    source: gateway
    rate: 5/s
    deadline: 1s
    frames: {listen: "127.0.0.1:7700", fields: ["flow"], gap: "30s"}
