# Cameras of two models on one small site.
version: 1
cluster: slow-camera.yaml
models:
  - {name: digits, file: digits.onnx, profiles: digits.profile.json}
  - {name: scenes, file: alexnet.onnx, profiles: alexnet.profile.json}
tasks:
  - {name: meter, model: digits, source: camera, rate: 5/s, deadline: 100ms, count: 3}
  - {name: gate, model: scenes, source: gateway, rate: 2/s, deadline: 300ms, priority: 1}
  - {name: yard, model: scenes, source: gateway, rate: 1/s, deadline: 900ms, count: 3}
policy: price
model: queueing
