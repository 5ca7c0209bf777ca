# The example of Li, Ota and Dong (2018): AlexNet tells cats from dogs for three 720p cameras behind one gateway. Each camera
# sends one key frame per second, and one also sends all 24 frames. docs/papers/li2018-live.md compares the traffic with the paper.
# The profile is included, so planning needs no setup:
#   tideline fleet plan three-cameras.yaml
# This creates the model and the frame, profiles them on this machine, and runs the fleet:
#   examples/run three-cameras
version: 1
cluster: three-cameras-cluster.yaml
models:
  - {name: animals, file: alexnet.onnx, config: ../models/imagenet.yaml, input: frame.jpg, profiles: alexnet.profile.json}
tasks:
  - {name: keys1, model: animals, source: cam1, rate: 1/s, deadline: 1s, priority: 1}
  - {name: keys2, model: animals, source: cam2, rate: 1/s, deadline: 1s, priority: 1}
  - {name: keys3, model: animals, source: cam3, rate: 1/s, deadline: 1s, priority: 1}
  - {name: every1, model: animals, source: cam1, rate: 24/s, deadline: 1s, drop: oldest}
policy: price
model: queueing
