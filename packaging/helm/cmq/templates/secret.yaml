{{- /* No template generates the secret, because each render without lookups would generate another. */}}
{{- if not .Values.existingSecret }}
{{- $name := include "cmq.name" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
{{- if not $old }}
{{- if (.Values.restore).from }}
{{- fail "restore.from needs the old cluster's secret, which decrypts the access keys in the backup; set existingSecret" }}
{{- end }}
{{- $job := printf "%s-secret" $name }}
{{- $metadata := include "cmq.hookMetadata" (list . $job "pre-install,pre-upgrade") }}
{{- $labels := include "cmq.selector" . | replace ": " "=" | replace "\n" "," }}
# This job creates the secret unless it exists.
apiVersion: batch/v1
kind: Job
metadata: {{- $metadata | nindent 2 }}
    helm.sh/hook-weight: "1"
spec:
  backoffLimit: 2
  ttlSecondsAfterFinished: 86400
  template: {{- include "cmq.jobPod" (list . $job (list "kubernetes" "secret" $name (print "--labels=" $labels))) | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}  # Kubernetes cannot limit this verb to a name
  - {apiGroups: [""], resources: [secrets], verbs: [patch], resourceNames: [{{ $name }}]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $job }}}
subjects:
  - {kind: ServiceAccount, name: {{ $job }}, namespace: {{ .Release.Namespace | quote }}}
{{- else if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $old) .Release.Name }}
# A chart before 0.6.0 has generated this secret. It stays in the release, or Helm 3 could not roll back to that chart.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
  annotations:
    # Without it, the access keys in the volumes are lost, which stay too.
    helm.sh/resource-policy: keep
data: {{- toYaml $old.data | nindent 2 }}
{{- end }}
{{- end }}
