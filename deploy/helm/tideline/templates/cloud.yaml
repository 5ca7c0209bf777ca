{{- if include "tideline.enabled" . }}
{{- $component := list . "cloud" }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
spec:
  {{- if not (kindIs "invalid" .Values.cloud.replicas) }}
  replicas: {{ int .Values.cloud.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "tideline.selector" $component | nindent 6 }}
  # A new pod is measured before the next old one leaves, so the tasks of that one have somewhere to go.
  minReadySeconds: 30
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template: {{- include "tideline.node" $component | nindent 4 }}
{{- end }}
