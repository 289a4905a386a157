{{- $name := include "cmq.name" . }}
{{- if not (.Values.restore).from }}
# After an upgrade or a rollback, this job restarts the outdated pods one at a time. It continues if helm stops waiting for it.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-rollout
  labels: {{- include "cmq.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # Argo CD would map post-upgrade to PostSync, which waits until all pods are ready. A pod may need this job to get ready.
    argocd.argoproj.io/hook: Sync
spec:
  ttlSecondsAfterFinished: 86400
  # Exit code 2 means a wrong configuration. Retries would fail too, and keep helm waiting for minutes.
  podFailurePolicy:
    rules:
      - {action: FailJob, onExitCodes: {containerName: check-config, operator: In, values: [2]}}
  {{- $pod := include "cmq.jobPod" (list . (printf "%s-rollout" $name) (list "kubernetes" "rollout" $name) "with secret") | fromYaml }}
  {{- $check := include "cmq.checkConfig" . | fromYaml }}
  {{- $_ := set $pod.spec "initContainers" $check.initContainers }}
  {{- $_ = set $pod.spec "volumes" (concat $check.volumes $pod.spec.volumes) }}
  template: {{- toYaml $pod | nindent 4 }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-rollout
  labels: {{- include "cmq.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-rollout
  labels: {{- include "cmq.labels" . | nindent 4 }}
{{- $pods := list }}
{{- range $i := until (int .Values.nodes) }}{{ $pods = append $pods (printf "%s-%d" $name (add1 $i)) }}{{ end }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [delete], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson $pods }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-rollout
  labels: {{- include "cmq.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-rollout}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-rollout, namespace: {{ .Release.Namespace | quote }}}
