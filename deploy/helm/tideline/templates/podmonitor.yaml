{{- if and (include "tideline.enabled" .) (.Values.podMonitor).enabled }}
{{- if not (or .Values.openTo (.Values.podMonitor.endpoint).authorization) }}
{{- fail "podMonitor needs `openTo` with the network of Prometheus, or podMonitor.endpoint.authorization" }}
{{- end }}
{{- range $name := include "tideline.components" . | fromJsonArray }}
{{- $component := list $ $name }}
{{- $endpoint := dict "port" "metrics" "path" "/metrics" "scheme" (ternary "https" "http" (empty $.Values.openTo)) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "tideline.metadata" $component | fromYaml | mergeOverwrite (dict "labels" (deepCopy ($.Values.podMonitor.labels | default dict))) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "tideline.selector" $component | nindent 6 }}
  podMetricsEndpoints: {{- mergeOverwrite $endpoint ($.Values.podMonitor.endpoint | default dict) | list | toYaml | nindent 4 }}
{{- end }}
{{- end }}
