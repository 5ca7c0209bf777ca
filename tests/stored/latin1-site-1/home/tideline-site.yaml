# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 2
own_node: "gateway"
deadline: 1
all_visits: true
origins:
  "model": "model"
  "models/model.onnx": "9fd0eaa3854a"
  "models/model.readings": "3e67a3ec2a40"
  "models/model.yaml": "d6b6e81a80c7"
