# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 2
own_node: "gateway"
deadline: 1
all_visits: true
changes: true
origins:
  "model": "yolov8n.onnx"
  "model pump": "pump"
  "models/pump/model.onnx": "ad9827ab071f"
  "models/pump/model.yaml": "eff5d2a9a936"
  "models/yolov8n.onnx": "2238c35e73d2"
