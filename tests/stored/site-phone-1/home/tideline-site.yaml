# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.
version: 2
own_node: "gateway"
deadline: 30
fixed_deadline: true
all_visits: true
dashboard:
  "dashboard": "127.77.0.126:27431"
  "dashboard-edit": "true"
  "login-file": "secrets/phone-login"
origins:
  "model": "pump"
  "models/model.onnx": "ded6f55f9d16"
  "models/model.readings": "dc3d393a78d9"
  "models/model.yaml": "a461cbd06a56"
