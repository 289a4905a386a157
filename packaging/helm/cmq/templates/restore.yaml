{{- if (.Values.restore).from }}
{{- $name := include "cmq.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $isRetry := and (dig "metadata" "annotations" "cmq/restore-from" "" $set) (not (dig "status" "readyReplicas" 0 $set)) }}
{{- if and $set (not $isRetry) }}
{{- fail (printf "restore.from creates a new cluster, but %s exists; see \"Restore\" in docs/operate/kubernetes.md" $name) }}
{{- end }}
{{- $ids := splitList "," (include "cmq.nodeIds" .) }}
{{- range $i, $_ := rest $ids }}
{{- $old := printf "data-%s-%d" $name (add $i 2) }}
{{- if and (not $isRetry) (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $old) }}
{{- fail (printf "restore.from needs new volumes, but the claim %s exists; delete it, or use another release name" $old) }}
{{- end }}
{{- end }}
{{- $cluster := (.Values.env).CMQ_CLUSTER_NAME | default $name }}
{{- $dir := include "cmq.dataDir" . }}
{{- $args := list "backup" "restore" .Values.restore.from $dir (print "--cluster=" $cluster) (print "--node=" (first $ids)) }}
{{- with .Values.restore.generation }}{{ $args = append $args (print "--generation=" .) }}{{ end }}
{{- $secrets := dict }}
{{- with .Values.storage.keySecret }}
{{- $_ := set $secrets "storage-key" . }}
{{- $args = append $args "--storage-key-file=/etc/cmq/storage-key/storage-key" }}
{{- end }}
{{- if .Values.restore.plaintext }}{{ $args = append $args "--plaintext" }}{{ end }}
{{- $pod := dict "chart" . "place" .Values.restore.from "args" $args "secrets" $secrets "pod" (printf "%s-1" $name) }}
# This job fills the first pod's volume, and fails if that has data.
# A job cannot be changed, so each attempt has its own name.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore-{{ .Release.Revision }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
spec:
  backoffLimit: 0
  template: {{- include "cmq.backupPod" $pod | nindent 4 }}
{{- end }}
