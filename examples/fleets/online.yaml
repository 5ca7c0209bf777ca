# A site whose tasks arrive one by one, admitted by the threshold rule of Li, Ota and Dong (docs/guides/fleets.md#online-policies).
#   examples/run online [POLICY]
version: 1
cluster: gateways-cluster.yaml
models:
  - {name: objects, file: squeezenet.onnx, profiles: squeezenet.profile.json}
tasks:
  - {name: door, model: objects, source: gw3, rate: 30/min, deadline: 10s}
policy: zcl
history: arrivals
