version: 1
own_node: "gateway"
max_rate: 5
rate: 2.4
deadline: 1
dashboard:
  "history-days": "30"
origins:
  "model": "yolov8n.onnx"
  "task door": "093a316ab5c5"
