# Forty tasks on gateways-cluster.yaml. Their inputs are raw tensors. This creates and profiles the models, plans the fleet and runs it:
#   examples/run gateways
version: 1
cluster: gateways-cluster.yaml
models:
  - {name: digits, file: lenet5.onnx, profiles: lenet5.profile.json}
  - {name: objects, file: squeezenet.onnx, profiles: squeezenet.profile.json}
  - {name: scenes, file: mobilenet-v2.onnx, profiles: mobilenet-v2.profile.json}
tasks:
  - {name: door, model: digits, source: cam1, rate: 5/s, deadline: 100ms, count: 4}
  - {name: meter, model: digits, source: gw2, rate: 5/s, deadline: 100ms, count: 8}
  - {name: yard, model: objects, source: gw1, rate: 30/min, deadline: 800ms, count: 4}
  - {name: hall, model: objects, source: {gw2: 0.6, gw3: 0.4}, rate: 30/min, deadline: 800ms, count: 4, keep_on_source: input}
  - {name: gate, model: objects, source: gw3, rate: 30/min, deadline: 800ms, count: 8}
  - {name: lane, model: scenes, source: gw1, rate: 30/min, deadline: 500ms, priority: 1, count: 4, drop: oldest}
  - {name: dock, model: scenes, source: gw2, rate: 30/min, deadline: 500ms, count: 4}
  - {name: roof, model: scenes, source: gw3, rate: 30/min, deadline: 500ms, count: 4}
policy: price
model: queueing
