# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 2
own_node: "gateway"
deadline: 1
all_visits: true
origins:
  "model": "m.onnx"
  "models/m.onnx": "59c01f220ff5"
  "models/m.yaml": "f744a735978b"
