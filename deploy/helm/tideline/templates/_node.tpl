{{/* The pod of a node. It takes a list of the root context and the tier: edge or cloud. */}}
{{- define "tideline.node" -}}
{{- $root := first . -}}
{{- $tier := last . -}}
{{- $values := get $root.Values $tier -}}
metadata:
  labels:
    {{- include "tideline.labels" . | nindent 4 }}
    tideline.example/tier: {{ $tier }}
    {{- with $values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    {{- if $values.cameras }}
    # A node reads these files only when it starts.
    checksum/config: {{ list $values.cameras $values.sinks | toJson | sha256sum | quote }}
    {{- end }}
    {{- with $values.workers }}
    tideline.example/workers: {{ int . | quote }}
    {{- end }}
    {{- with $values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "tideline.pod" . | nindent 2 }}
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: {{ add $values.moveSeconds $values.drainSeconds 10 }}
  containers:
    - name: node
      {{- include "tideline.container" . | nindent 6 }}
      args:
        - node
        - --name=$(TIDELINE_NODE_NAME)
        - --listen={{ $root.Values.listenHost }}:7411
        - --metrics={{ $root.Values.listenHost }}:9411
        - --store=/var/lib/tideline/store
        - --connections={{ int $values.connections }}
        - --drain={{ int $values.drainSeconds }}s
        - --log-level={{ $root.Values.logLevel }}
        {{- with $values.workers }}
        - --workers={{ int . }}
        {{- end }}
        {{- include "tideline.access" $root | trim | nindent 8 }}
        {{- if $root.Values.tls.enabled }}
        - --owner={{ $root.Values.tls.operatorName | default "operator" }}
        {{- end }}
        {{- if $values.cameras }}
        - --cameras=/etc/tideline/config/cameras.yaml
        {{- end }}
        {{- if $values.sinks }}
        - --sinks=/etc/tideline/config/sinks.yaml
        {{- end }}
        {{- range $values.extraArgs }}
        - {{ quote . }}
        {{- end }}
      env:
        - name: TIDELINE_NODE_NAME
          valueFrom: {fieldRef: {fieldPath: {{ ternary "spec.nodeName" "metadata.name" (eq $tier "edge") }}}}
        {{- with $values.env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: tideline, containerPort: 7411}
        - {name: metrics, containerPort: 9411}
      # Not the node's own port: it logs each connection that closes without a handshake.
      startupProbe:
        httpGet: {path: /healthz, port: metrics}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 150
      readinessProbe:
        httpGet: {path: /healthz, port: metrics}
        timeoutSeconds: 5
      livenessProbe:
        httpGet: {path: /healthz, port: metrics}
        timeoutSeconds: 5
        failureThreshold: 6
      {{- with $values.moveSeconds }}
      lifecycle:
        preStop: {sleep: {seconds: {{ int . }}}}
      {{- end }}
      volumeMounts:
        {{- include "tideline.mounts" . | nindent 8 }}
        {{- if $values.cameras }}
        - {name: config, mountPath: /etc/tideline/config, readOnly: true}
        {{- end }}
  volumes:
    {{- include "tideline.volumes" . | nindent 4 }}
    {{- if $values.cameras }}
    - name: config
      configMap: {name: {{ include "tideline.name" $root }}-{{ $tier }}}
    {{- end }}
{{- end }}
