# The gateway has the processor and the bandwidth for all four cameras, but not the power (docs/guides/fleets.md).
#   tideline fleet plan solar.yaml
# To run it: examples/run solar
version: 1
cluster: solar-cluster.yaml
power_budget: {gateway: 3W}
models:
  - {name: animals, file: alexnet.onnx, config: ../models/imagenet.yaml, input: frame.jpg, profiles: alexnet.profile.json}
tasks:
  - {name: gate, model: animals, source: gateway, rate: 1/s, deadline: 2s, priority: 1}
  - {name: field, model: animals, source: gateway, rate: 1/s, deadline: 2s, count: 3}
