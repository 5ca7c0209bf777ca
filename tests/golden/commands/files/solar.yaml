version: 1
cluster: ../../../../examples/fleets/solar-cluster.yaml
power_budget: {gateway: 3W}
models:
  - {name: animals, file: alexnet.onnx, config: ../../../../examples/models/imagenet.yaml, input: frame.jpg, profiles: alexnet.profile.json}
tasks:
  - {name: gate, model: animals, source: gateway, rate: 1/s, deadline: 2s, priority: 1}
  - {name: field, model: animals, source: gateway, rate: 1/s, deadline: 2s, count: 3}
