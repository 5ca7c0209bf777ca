{{- $component := list . "operator" }}
{{- if and (include "tideline.enabled" .) .Values.operator.replicas }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
rules:
  # `patch` is for the finalizer, and for the annotation with the last valid spec.
  - {apiGroups: [tideline.example], resources: [fleets, tasks], verbs: [list, watch, patch]}
  - {apiGroups: [tideline.example], resources: [fleets/status, tasks/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  # The state and the Lease of each fleet. Their names follow from the fleet's, so they cannot be listed here.
  - {apiGroups: [""], resources: [configmaps], verbs: [get, create, update]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "tideline.metadata" $component | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "tideline.name" . }}-operator}
subjects:
  - {kind: ServiceAccount, name: {{ include "tideline.name" . }}-operator, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
