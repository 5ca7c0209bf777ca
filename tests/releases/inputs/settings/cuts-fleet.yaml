version: 1
cluster: monthly-cluster.yaml
models:
  - {name: detector, file: mean.onnx, config: score-margin.yaml}
tasks:
  - {name: door, model: detector, source: gateway, rate: 4/s, deadline: 1s, frames: "rtsp://127.0.0.1/door", paused: true}
  - {name: yard, model: detector, source: gateway, rate: 4/s, deadline: 1s, allowed_cuts: [none, 2, Conv_44, all]}
  - {name: hall, model: detector, source: gateway, rate: 4/s, deadline: 1s, keep_on_source: Conv_44}
events:
  - {post: "http://127.0.0.1:8080/team", format: chat}
