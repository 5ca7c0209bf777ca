version: 1
cluster: monthly-cluster.yaml
models:
  - {name: detector, file: mean.onnx, config: score-margin.yaml}
tasks:
  - {name: door, model: detector, source: gateway, rate: 4/s, deadline: 1s, frames: "rtsp://127.0.0.1/door", max_loss: 3%, following: off}
events:
  - {post: "http://127.0.0.1:8080/door", format: ntfy, picture: true, classes: [person], cooldown: 5min, hours: "22:00-06:00"}
  - {post: "http://127.0.0.1:8080/all", format: json, hours: ["06:00-08:00", "17:00-19:00"]}
  - {mqtt: "mqtts://127.0.0.1", certificate: client.pem, key: client.key, client_id: door}
