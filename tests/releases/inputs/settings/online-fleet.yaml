version: 1
cluster: monthly-cluster.yaml
policy: zcl
history: arrivals
models:
  - {name: mean, file: mean.onnx, config: mean.yaml}
tasks:
  - name: pumps
    model: mean
    source: gateway
    rate: 1/s
    deadline: 10s
    frames: {mqtt: "mqtts://127.0.0.1", topic: "plant/+/{field}", fields: [x], first: x, certificate: client.pem, key: client.key, client_id: pumps}
