# Two recordings on city.yaml. The link from `north` to `hub` has room for one, so the other takes a detour.
version: 1
operators:
  - {name: camera, node: cam1}
  - {name: recorder, node: hub}
streams:
  - {from: camera, to: recorder, rate: 15Mbit/s}
  - {from: camera, to: recorder, rate: 12Mbit/s}
objective: traffic
