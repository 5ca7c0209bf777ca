# Two cameras whose idle neighbours take over tiles. To run it: examples/run stealing
version: 1
cluster: cluster.yaml
models:
  - {name: net, file: squeezenet.onnx}
tasks:
  - {name: door, model: net, source: cam1, rate: 20/min, deadline: 3s, tiles: 3x3,
     work_stealing: {nodes: [cam1, cam2, cam3], gateway: gateway}}
  - {name: yard, model: net, source: cam2, rate: 15/min, deadline: 3s, tiles: 3x3,
     work_stealing: {nodes: [cam1, cam2, cam3], gateway: gateway}}
