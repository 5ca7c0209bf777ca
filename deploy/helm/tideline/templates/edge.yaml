{{- if and (include "tideline.enabled" .) .Values.edge.enabled }}
{{- $component := list . "edge" }}
{{- if and .Values.edge.sinks (not .Values.edge.cameras) }}
{{- fail "edge.sinks needs edge.cameras: a node publishes only the events of its own cameras" }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "tideline.selector" $component | nindent 6 }}
  updateStrategy:
    rollingUpdate: {maxUnavailable: {{ .Values.edge.maxUnavailable }}}
  template: {{- include "tideline.node" $component | nindent 4 }}
{{- if .Values.edge.cameras }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
data:
  cameras.yaml: | {{- toYaml .Values.edge.cameras | nindent 4 }}
  {{- with .Values.edge.sinks }}
  sinks.yaml: | {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
