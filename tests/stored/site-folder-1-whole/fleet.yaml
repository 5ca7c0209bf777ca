# Written by `tideline watch`; docs/formats/fleet.md describes the keys.
# DOOR_PASSWORD in secrets.env is the password of http://${CAMERA}.
version: 1
cluster: cluster.yaml
models:
  - name: model
    file: "models/yolov8n.onnx"
    config: model.yaml
    input: sample.jpg
events:
  - {file: "events.jsonl"}
tasks:
  - name: "door"
    model: model
    source: gateway
    rate: 2/s
    deadline: 1s
    frames: "http://viewer:${DOOR_PASSWORD}@${CAMERA}/mjpeg"
    zones: {"all": [[0, 0], [1, 0], [1, 1], [0, 1]]}
