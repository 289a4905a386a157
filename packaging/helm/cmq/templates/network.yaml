{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "cmq.name" . }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "cmq.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: http}
        - {port: tcp}
    - from:
        - podSelector:
            matchLabels: {{- include "cmq.selector" . | nindent 14 }}
      ports:
        - {port: peer}
        - {port: admin}
    - from:
        - podSelector:
            matchLabels: {{- include "cmq.jobSelector" . | nindent 14 }}
      ports:
        - {port: admin}
    {{- with .Values.networkPolicy.metricsFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {port: admin}
    {{- end }}
{{- end }}
