{{- $component := list . "operator" }}
{{- if and (include "tideline.enabled" .) .Values.operator.replicas }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
spec:
  replicas: {{ int .Values.operator.replicas }}
  selector:
    matchLabels: {{- include "tideline.selector" $component | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tideline.labels" $component | nindent 8 }}
        {{- with .Values.operator.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.operator.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "tideline.pod" $component | nindent 6 }}
      serviceAccountName: {{ include "tideline.name" . }}-operator
      terminationGracePeriodSeconds: 30
      containers:
        - name: operator
          {{- include "tideline.container" $component | nindent 10 }}
          args:
            - operator
            - --identity=$(TIDELINE_POD_NAME)
            - --cache=/var/lib/tideline/cache
            - --metrics={{ .Values.listenHost }}:9411
            - --probes={{ .Values.listenHost }}:8081
            - --lease-duration={{ int .Values.operator.leaseSeconds }}s
            - --log-level={{ .Values.logLevel }}
            {{- include "tideline.access" . | trim | nindent 12 }}
            {{- if .Values.operator.secrets }}
            - --secrets=/etc/tideline/secrets
            {{- end }}
            {{- range .Values.operator.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: TIDELINE_POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- with .Values.operator.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 9411}
            - {name: probes, containerPort: 8081}
          startupProbe:
            httpGet: {path: /healthz, port: probes}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          readinessProbe:
            httpGet: {path: /readyz, port: probes}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: probes}
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts: {{- include "tideline.mounts" $component | nindent 12 }}
      volumes: {{- include "tideline.volumes" $component | nindent 8 }}
{{- if gt (int .Values.operator.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "tideline.selector" $component | nindent 6 }}
{{- end }}
{{- end }}
