apiVersion: v2
name: tideline
description: Runs ONNX models across edge machines and cloud nodes
type: application
version: 2.0.0
appVersion: 2.0.0
# The sleep action of preStop hooks.
kubeVersion: ">=1.30.0-0"
annotations:
  # `git archive` fills this in.
  commit: "$Format:%H$"
