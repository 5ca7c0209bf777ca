# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 2
own_node: "gateway"
deadline: 30
fixed_deadline: true
all_visits: true
dashboard:
  "dashboard": "127.77.0.76:27431"
origins:
  "model": "pump"
  "models/model.onnx": "6579dbe38ca5"
  "models/model.readings": "211f3ae89626"
  "models/model.yaml": "c438e406aec6"
