{{/*
The pod template of a job that runs "cmq backup". The argument is a dictionary:
  chart    the chart's context
  place    the location of the backup
  args     the arguments, to which this template adds the backup's key and the S3 endpoint
  secrets  a map from a key to the name of its secret; each is mounted as /etc/cmq/KEY/KEY
  pod      optionally, a pod whose volume is mounted as /var/lib/cmq
*/}}
{{- define "cmq.backupPod" -}}
{{- $values := .chart.Values }}
{{- $backup := $values.backup | default dict }}
{{- $reachable := hasPrefix "s3://" .place }}
{{- range $backup.extraVolumeMounts }}
{{- if hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" (clean $.place)) }}{{ $reachable = true }}{{ end }}
{{- end }}
{{- if not $reachable }}
{{- fail (printf "the backup location is %s; give s3://BUCKET/PREFIX, or a folder in backup.extraVolumeMounts" .place) }}
{{- end }}
{{- $args := .args }}
{{- with $backup.s3Endpoint }}{{ $args = append $args (printf "--s3-endpoint=%s" .) }}{{ end }}
{{- with $backup.keySecret }}
{{- $_ := set $.secrets "backup-key" . }}
{{- $args = append $args "--key-file=/etc/cmq/backup-key/backup-key" }}
{{- end -}}
metadata: {{- include "cmq.jobPodMetadata" .chart | nindent 2 }}
spec:
  {{- include "cmq.jobPodFields" .chart | nindent 2 }}
  automountServiceAccountToken: false
  {{- with $backup.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- with .pod }}
  # Only pods on the same machine can share the volume.
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {statefulset.kubernetes.io/pod-name: {{ . }}}
  {{- end }}
  containers:
    - name: cmq
      image: "{{ $values.image.repository }}:{{ $values.image.tag | default .chart.Chart.AppVersion }}"
      imagePullPolicy: {{ $values.image.pullPolicy }}
      args: {{ toJson $args }}
      {{- with $backup.envSecret }}
      envFrom: [{secretRef: {name: {{ quote . }}}}]
      {{- end }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      {{- with $backup.resources }}
      resources: {{- toYaml . | nindent 8 }}
      {{- end }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if .pod }}
        - {name: data, mountPath: /var/lib/cmq}
        {{- end }}
        {{- range $key, $_ := .secrets }}
        - {name: {{ replace "." "-" $key }}, mountPath: /etc/cmq/{{ $key }}, readOnly: true}
        {{- end }}
        {{- with $backup.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- with .pod }}
    - {name: data, persistentVolumeClaim: {claimName: data-{{ . }}}}
    {{- end }}
    {{- range $key, $secret := .secrets }}
    - {{ include "cmq.secretVolume" (list (replace "." "-" $key) $secret $key) }}
    {{- end }}
    {{- with $backup.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
