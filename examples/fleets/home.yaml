# Object detection and events for six home cameras. See docs/start/first-camera.md.
#   CAMERA_PASSWORD=.. tideline fleet up home.yaml
version: 1
cluster: home-cluster.yaml
models:
  - {name: objects, file: yolov8n.onnx, config: ../models/yolov8.yaml}
events:
  - {file: seen.jsonl}
  - {mqtt: "127.0.0.1:1883", topic: "home/{task}"}
tasks:
  - {name: door, model: objects, source: gateway, rate: 2/s, deadline: 1s, priority: 1,
     frames: "rtsp://viewer:${CAMERA_PASSWORD}@192.0.2.31/stream2"}
  - {name: drive, model: objects, source: gateway, rate: 2/s, deadline: 1s, priority: 1,
     frames: "rtsp://viewer:${CAMERA_PASSWORD}@192.0.2.32/stream2"}
  - {name: garden, model: objects, source: gateway, rate: 1/s, deadline: 1s, frames: "rtsp://viewer:${CAMERA_PASSWORD}@192.0.2.33/stream2"}
  - {name: garage, model: objects, source: gateway, rate: 1/s, deadline: 1s, frames: "rtsp://viewer:${CAMERA_PASSWORD}@192.0.2.34/stream2"}
  - {name: hall, model: objects, source: gateway, rate: 1/s, deadline: 1s, frames: "rtsp://viewer:${CAMERA_PASSWORD}@192.0.2.35/stream2"}
  - {name: cellar, model: objects, source: gateway, rate: 1/s, deadline: 1s, frames: "rtsp://viewer:${CAMERA_PASSWORD}@192.0.2.36/stream2"}
