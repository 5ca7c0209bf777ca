# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 1
own_node: "gateway"
max_rate: 2
rate: 2
deadline: 1
dashboard:
  "dashboard": "127.0.0.1:0"
origins:
  "model": "yolov8n.onnx"
  "models/yolov8n.onnx": "2238c35e73d2"
  "sink 40ed9b034ceb": "added"
  "task door": "5bcd8417cbab"
