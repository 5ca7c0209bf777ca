# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 1
own_node: "gateway"
max_rate: 5
rate: 5
deadline: 1.5
fixed_deadline: true
origins:
  "model": "net.onnx"
  "models/net.onnx": "07a3ad37470b"
  "models/net.yaml": "bf6e4e2051c9"
  "task door": "04ece92ef740"
