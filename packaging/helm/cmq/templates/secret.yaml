{{- if not .Values.existingSecret }}
{{- $name := include "cmq.name" . }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if and (.Values.restore).from (not $old) }}
{{- fail "restore.from needs the old cluster's secret, which decrypts the access keys in the backup; set existingSecret" }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
  annotations:
    # Without it, the access keys in the volumes are lost, which stay too.
    helm.sh/resource-policy: keep
data:
  secret-id: {{ index $old "secret-id" | default (printf "AKID%s" (randAlphaNum 16) | b64enc) }}
  secret-key: {{ index $old "secret-key" | default (randAlphaNum 32 | b64enc) }}
  cluster-secret: {{ index $old "cluster-secret" | default (randBytes 32 | b64dec | printf "%x" | b64enc) }}
{{- end }}
