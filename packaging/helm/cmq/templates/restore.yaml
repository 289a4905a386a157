{{- if (.Values.restore).from }}
{{- $name := include "cmq.name" . }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- fail (printf "restore.from creates a new cluster, but %s exists; see \"Restore\" in docs/operate/kubernetes.md" $name) }}
{{- end }}
{{- $ids := splitList "," (include "cmq.nodeIds" .) }}
{{- range $i, $_ := rest $ids }}
{{- $old := printf "data-%s-%d" $name (add $i 2) }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $old }}
{{- fail (printf "restore.from needs new volumes, but the claim %s exists; delete it, or use another release name" $old) }}
{{- end }}
{{- end }}
{{- $cluster := (.Values.env).CMQ_CLUSTER_NAME | default $name }}
{{- $dir := (.Values.env).CMQ_DATA_DIR | default "/var/lib/cmq" }}
{{- $args := list "backup" "restore" .Values.restore.from $dir (print "--cluster=" $cluster) (print "--node=" (first $ids)) }}
{{- with .Values.restore.generation }}{{ $args = append $args (print "--generation=" .) }}{{ end }}
{{- $secrets := dict }}
{{- with .Values.storage.keySecret }}
{{- $_ := set $secrets "storage-key" . }}
{{- $args = append $args "--storage-key-file=/etc/cmq/storage-key/storage-key" }}
{{- end }}
{{- if .Values.restore.plaintext }}{{ $args = append $args "--plaintext" }}{{ end }}
{{- $claim := printf "data-%s-1" $name }}
{{- $pod := dict "chart" . "place" .Values.restore.from "args" $args "secrets" $secrets "claim" $claim }}
# The StatefulSet later finds this claim by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  labels: {{- include "cmq.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec: {{- include "cmq.claimSpec" . | nindent 2 }}
---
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
