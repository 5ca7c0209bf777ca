# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 1
own_node: "gateway"
max_rate: 1
rate: 1
deadline: 30
fixed_deadline: true
dashboard:
  "dashboard": "127.77.0.73:0"
origins:
  "model": "pump.onnx"
  "models/pump.onnx": "1c3e9214e6d5"
  "models/pump.yaml": "d5ea103a7f6a"
  "task pump": "146364b10611"
