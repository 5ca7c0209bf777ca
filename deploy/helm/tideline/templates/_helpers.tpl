{{/* Short enough that the name of a cloud pod is a valid node name. */}}
{{- define "tideline.name" -}}
{{- $name := ternary .Release.Name (printf "%s-tideline" .Release.Name) (contains "tideline" .Release.Name) -}}
{{- if gt (len $name) 37 -}}
{{- printf "%s-%s" (trunc 30 $name | trimSuffix ".") (sha256sum $name | trunc 6) -}}
{{- else -}}
{{- $name -}}
{{- end -}}
{{- end }}

{{/* Not in values.yaml, because Helm would merge the user's labels into it. */}}
{{- define "tideline.edgeLabels" -}}
{{- .Values.edge.nodeSelector | default (dict "tideline.example/tier" "edge") | toYaml -}}
{{- end }}

{{/* Not empty if it is. `helm upgrade --reuse-values` from a chart without this value leaves it unset. */}}
{{- define "tideline.enabled" -}}
{{- if ne (toString .Values.enabled) "false" }}true{{ end -}}
{{- end }}

{{/* The components that have pods, as a JSON list. */}}
{{- define "tideline.components" -}}
{{- list (ternary "edge" "" (not (not .Values.edge.enabled))) "cloud" (ternary "operator" "" (not (not .Values.operator.replicas))) | compact | toJson -}}
{{- end }}

{{/* The templates below take a list of the root context and a component: edge, cloud or operator. */}}

{{- define "tideline.selector" -}}
app.kubernetes.io/name: tideline
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* The version replaces the pods in an upgrade, also if the image keeps its name. */}}
{{- define "tideline.labels" -}}
{{ include "tideline.selector" . }}
app.kubernetes.io/version: {{ (first .).Chart.AppVersion | quote }}
{{- end }}

{{- define "tideline.metadata" -}}
{{- $root := first . -}}
name: {{ include "tideline.name" $root }}-{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "tideline.labels" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
{{- end }}

{{/* The keys of a pod's spec that all components have. */}}
{{- define "tideline.pod" -}}
{{- $root := first . -}}
{{- $values := get $root.Values (last .) -}}
enableServiceLinks: false
securityContext: {{- mergeOverwrite (deepCopy ($root.Values.podSecurityContext | default dict)) ($values.podSecurityContext | default dict) | toYaml | nindent 2 }}
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- if eq (last .) "edge" }}
nodeSelector: {{- include "tideline.edgeLabels" $root | nindent 2 }}
{{- else if $values.nodeSelector }}
nodeSelector: {{- toYaml $values.nodeSelector | nindent 2 }}
{{- end }}
{{- range $key := list "tolerations" "priorityClassName" "runtimeClassName" "affinity" }}
{{- with get $values $key }}
{{ $key }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- if not (or $values.affinity (eq (last .) "edge")) }}
{{- $elsewhere := list }}
{{- range $key, $value := include "tideline.edgeLabels" $root | fromYaml }}
{{- $elsewhere = append $elsewhere (dict "matchExpressions" (list (dict "key" $key "operator" "NotIn" "values" (list $value)))) }}
{{- end }}
affinity:
  nodeAffinity:
    {{- if eq (last .) "cloud" }}
    requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: {{ toJson $elsewhere }}}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- range $elsewhere }}
      - {weight: 100, preference: {{ toJson . }}}
      {{- end }}
    {{- end }}
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 20
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "tideline.selector" $ | nindent 14 }}
{{- end }}
{{- end }}

{{/* The keys of a container that all components have. */}}
{{- define "tideline.container" -}}
{{- $root := first . -}}
{{- $values := get $root.Values (last .) -}}
image: {{ required "set `image` to the Tideline image in your registry" $root.Values.image | quote }}
imagePullPolicy: {{ $root.Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- $security := mergeOverwrite (deepCopy ($root.Values.securityContext | default dict)) ($values.securityContext | default dict) }}
{{- if $security.privileged }}
{{- /* The API server refuses the two together. */}}
{{- $security = omit $security "allowPrivilegeEscalation" }}
{{- else if $values.devices }}
{{- fail (printf "%s.devices needs %s.securityContext.privileged: true; without it, use a device plugin and %s.resources" (last .) (last .) (last .)) }}
{{- end }}
securityContext: {{- toYaml $security | nindent 2 }}
resources: {{- toYaml $values.resources | nindent 2 }}
{{- if or $values.credentialsSecret $values.envFrom }}
envFrom:
  {{- with $values.credentialsSecret }}
  - secretRef: {name: {{ quote . }}}
  {{- end }}
  {{- with $values.envFrom }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Who may connect, as arguments. It takes the root context. */}}
{{- define "tideline.access" -}}
{{- if .Values.tls.enabled }}
- --trust=/etc/tideline/trust
{{- else if not .Values.openTo }}
{{- fail "without tls.enabled, set `openTo` to the network of the pods: every address in it can then use the nodes" }}
{{- end }}
{{- range .Values.openTo }}
- --open-to={{ . }}
{{- end }}
{{- end }}

{{- define "tideline.mounts" -}}
{{- $root := first . -}}
{{- $values := get $root.Values (last .) -}}
- {name: store, mountPath: /var/lib/tideline}
- {name: tmp, mountPath: /tmp}
{{- if $root.Values.tls.enabled }}
- {name: trust, mountPath: /etc/tideline/trust, readOnly: true}
{{- end }}
{{- range $index, $name := $values.secrets }}
- {name: secret-{{ $index }}, mountPath: /etc/tideline/secrets/{{ $name }}, readOnly: true}
{{- end }}
{{- range $index, $path := $values.devices }}
- {name: device-{{ $index }}, mountPath: {{ quote $path }}}
{{- end }}
{{- with $values.volumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* 288 is mode 0440: the files belong to root and to fsGroup. */}}
{{- define "tideline.volumes" -}}
{{- $root := first . -}}
{{- $values := get $root.Values (last .) -}}
- name: store
  {{- $values.store | default (dict "emptyDir" dict) | toYaml | nindent 2 }}
- {name: tmp, emptyDir: {}}
{{- with $root.Values.tls }}
{{- if .enabled }}
- name: trust
  secret: {secretName: {{ ternary .operatorSecret .nodeSecret (eq (last $) "operator") | quote }}, defaultMode: 288}
{{- end }}
{{- end }}
{{- range $index, $name := $values.secrets }}
- name: secret-{{ $index }}
  secret: {secretName: {{ $name | quote }}, defaultMode: 288}
{{- end }}
{{- range $index, $path := $values.devices }}
- {name: device-{{ $index }}, hostPath: {path: {{ quote $path }}}}
{{- end }}
{{- with $values.volumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
