{{- if eq (include "cmq.zoneSource" .) "machine" }}
{{- $name := include "cmq.name" . }}
# The init container of each pod reads the zone label of its machine with this account.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-zone
  labels: {{- include "cmq.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}.{{ $name }}-zone
  labels: {{- include "cmq.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}.{{ $name }}-zone
  labels: {{- include "cmq.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Namespace }}.{{ $name }}-zone}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-zone, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
