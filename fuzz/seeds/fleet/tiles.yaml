version: 1
cluster: site.yaml
models:
  - {name: net, file: net.onnx}
tasks:
  - {name: a, model: net, source: gw1, rate: 1/s, deadline: 1s, tiles: 2x3}
  - {name: b, model: net, source: cam1, rate: 1/s, deadline: 1s, tiles: strips}
  - {name: c, model: net, source: gw2, rate: 1/s, deadline: 1s, tiles: off}
