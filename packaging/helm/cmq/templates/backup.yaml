{{- /* The defaults of values.yaml are repeated here, because helm upgrade --reuse-values from an earlier chart lacks them. */}}
{{- $backup := .Values.backup | default dict }}
{{- if and $backup.destination (not (.Values.restore).from) }}
{{- $name := include "cmq.name" . }}
{{- if and .Values.storage.keySecret (not $backup.keySecret) }}
{{- fail "the nodes encrypt their volumes, so the backup needs a key too; set backup.keySecret" }}
{{- end }}
{{- $keep := dig "keep" 7 $backup | toString }}
{{- if not (regexMatch "^[1-9][0-9]*$" $keep) }}
{{- fail (printf "backup.keep is %s; give a whole number of at least 1" $keep) }}
{{- end }}
{{- $secrets := dict "cluster-secret" (include "cmq.secret" .) }}
{{- $args := list "backup" "create" $backup.destination "--scheduled" (print "--keep=" $keep) }}
{{- $args = append $args "--secret-file=/etc/cmq/cluster-secret/cluster-secret" }}
{{- $scheme := "http" }}
{{- $tls := .Values.tls | default dict }}
{{- if and $tls.secret (dig "admin" true $tls) }}
{{- $scheme = "https" }}
{{- $_ := set $secrets "ca.crt" $tls.secret }}
{{- $args = append $args "--server-ca=/etc/cmq/ca.crt/ca.crt" }}
{{- else if eq (toString (.Values.env).CMQ_TLS_ADMIN_REQUIRED) "true" }}
{{- fail "env.CMQ_TLS_ADMIN_REQUIRED would refuse the backup job; set tls.secret, and tls.admin=true" }}
{{- end }}
{{- $args = append $args (printf "--admin=%s://%s-nodes.%s.svc:7673" $scheme $name .Release.Namespace) }}
{{- $pod := dict "chart" . "place" $backup.destination "args" $args "secrets" $secrets }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels: {{- include "cmq.labels" . | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ $backup.deadlineSeconds | default 72000 | int }}
      template: {{- include "cmq.backupPod" $pod | nindent 8 }}
{{- end }}
