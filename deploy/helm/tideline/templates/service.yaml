{{- if and (include "tideline.enabled" .) (.Values.service).enabled }}
{{- range $name := include "tideline.components" . | fromJsonArray }}
{{- $component := list $ $name }}
{{- $metadata := include "tideline.metadata" $component | fromYaml }}
{{- /* Unlike a release's name, a Service's has no dots and begins with a letter. */}}
{{- $_ := set $metadata "name" (regexReplaceAll "^([0-9])" (replace "." "-" $metadata.name) "x${1}") }}
{{- with $.Values.service.annotations }}
{{- $_ := set $metadata "annotations" . }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  # Headless: each pod has its own metrics and its own segments, so balancing between pods makes no sense.
  clusterIP: None
  selector: {{- include "tideline.selector" $component | nindent 4 }}
  ports:
    - {name: metrics, port: 9411, targetPort: metrics}
    {{- if ne $name "operator" }}
    - {name: tideline, port: 7411, targetPort: tideline}
    {{- end }}
{{- end }}
{{- end }}
