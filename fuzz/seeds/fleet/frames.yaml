version: 1
cluster: site.yaml
models:
  - {name: net, file: net.onnx, config: net.yaml}
tasks:
  - {name: a, model: net, source: cam1, rate: 5/s, deadline: 1s, frames: "rtsp://viewer:${DOOR}@192.0.2.30/stream1", count: 2}
  - {name: b, model: net, source: gw1, rate: 5/s, deadline: 1s, frames: {camera: door}}
  - {name: c, model: net, source: gw1, rate: 5/s, deadline: 1s, frames: {command: "./grab"}}
  - {name: d, model: net, source: gw2, rate: 5/s, deadline: 1s, frames: {listen: "127.0.0.1:5000"}}
  - {name: e, model: net, source: gw2, rate: 5/s, deadline: 1s, frames: clip.mp4}
  - {name: f, model: net, source: gw1, rate: 5/s, deadline: 1s, frames: {camera: yard}, answers: [{node_sink: alarm, score: 0.5}]}
