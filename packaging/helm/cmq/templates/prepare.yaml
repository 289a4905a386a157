{{- $name := include "cmq.name" . }}
{{- $metadata := include "cmq.hookMetadata" (list . (printf "%s-prepare" $name) "pre-upgrade,pre-rollback") }}
{{- $args := list "kubernetes" "prepare" $name (printf "--node-ids=%s" (include "cmq.nodeIds" .)) }}
{{- if eq (include "cmq.replicas" .) "5" }}{{ $args = append $args "--replicas=5" }}{{ end }}
# Before an upgrade or a rollback, this job checks the feature level and a changed number of nodes. If it fails, helm changes
# nothing, and the job's log says why.
# Its permissions are hooks too, because they must exist before helm applies the release.
apiVersion: batch/v1
kind: Job
metadata: {{- $metadata | nindent 2 }}
    helm.sh/hook-weight: "2"  # after the job that creates the secret
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template: {{- include "cmq.jobPod" (list . (printf "%s-prepare" $name) $args "with secret") | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-prepare}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-prepare, namespace: {{ .Release.Namespace | quote }}}
