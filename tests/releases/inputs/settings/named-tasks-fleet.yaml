version: 1
cluster: gateways-cluster.yaml
models:
  - {name: detector, file: mean.onnx, config: score-margin.yaml}
tasks:
  - {name: door, model: detector, source: east, rate: 4/s, deadline: 1s, frames: "rtsp://127.0.0.1/door", classes: [person]}
  - {name: yard, model: detector, source: west, rate: 4/s, deadline: 1s, frames: "rtsp://127.0.0.1/yard"}
events:
  - {post: "http://127.0.0.1:8080/door", format: ntfy, tasks: [door]}
  - {file: others.jsonl, except_tasks: [door]}
