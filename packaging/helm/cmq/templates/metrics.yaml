{{- $name := printf "%s-metrics" (include "cmq.name" .) }}
# The token with which Prometheus reads the metrics. It is apart from the cluster secret, which Prometheus must not get.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
{{- if not (.Values.restore).from }}
---
# This job derives the token from the cluster secret. Helm orders hooks by name, so it runs before the rollout job restarts a pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    argocd.argoproj.io/hook: Sync
spec:
  ttlSecondsAfterFinished: 86400
  template: {{- include "cmq.jobPod" (list . $name (list "kubernetes" "metrics-token" $name) "with secret") | nindent 4 }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [patch], resourceNames: [{{ $name }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
