# Each topic under watch/ is a sensor with windows of its own. See README.md.
version: 1
cluster: cluster.yaml
models:
  - {name: exercises, file: trained/model.onnx, config: trained/model.yaml}
events:
  - {mqtt: "127.0.0.1:1883", topic: "results/{task}"}
tasks:
  - {name: exercise, model: exercises, source: gateway, rate: 50/s, deadline: 5s,
     frames: {mqtt: "127.0.0.1:1883", topic: "watch/#"}}
