{{- define "cmq.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}{{ else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 40 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "cmq.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "cmq.labels" -}}
{{ include "cmq.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "cmq.secret" -}}
{{ .Values.existingSecret | default (include "cmq.name" .) }}
{{- end }}

{{/* The node id of each pod, separated by commas. Pods are numbered from 1, and a pod's id is its number unless nodeIds has another. */}}
{{- define "cmq.nodeIds" -}}
{{- if or (lt (int .Values.nodes) 1) (ne (toString (int .Values.nodes)) (toString .Values.nodes)) }}
{{- fail (printf "nodes is %v; give a whole number of at least 1" .Values.nodes) }}
{{- end }}
{{- $given := .Values.nodeIds | default dict }}
{{- $ids := list }}
{{- range $pod := untilStep 1 (int (add1 .Values.nodes)) 1 }}
{{- $id := $pod }}
{{- if hasKey $given (toString $pod) }}{{ $id = int (get $given (toString $pod)) }}{{ end }}
{{- if or (lt $id 1) (gt $id 65535) (has $id $ids) }}
{{- fail (printf "pod %d would have the node id %d; set nodeIds.%d to a number from 1 to 65535 that no other pod has" $pod $id $pod) }}
{{- end }}
{{- $ids = append $ids $id }}
{{- end }}
{{- join "," $ids }}
{{- end }}

{{/* The number of replicas of each replica set. The values of an earlier chart do not have it. */}}
{{- define "cmq.replicas" -}}
{{- $replicas := ternary "3" (toString .Values.replicas) (kindIs "invalid" .Values.replicas) }}
{{- if not (has $replicas (list "3" "5")) }}
{{- fail (printf "replicas is %s; give 3 or 5. The number of pods is the value nodes" $replicas) }}
{{- else if and (eq $replicas "5") (lt (int .Values.nodes) 5) }}
{{- fail (printf "replicas is 5, but nodes is %v; five replicas need at least five nodes" .Values.nodes) }}
{{- end }}
{{- $replicas }}
{{- end }}

{{/* The value of cluster.nodes: the id and the peer address of each node. */}}
{{- define "cmq.nodes" -}}
{{- $name := include "cmq.name" . }}
{{- range $i, $id := splitList "," (include "cmq.nodeIds" .) }}
{{- if $i }},{{ end }}{{ $id }}={{ $name }}-{{ add1 $i }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc:7672
{{- end }}
{{- end }}

{{/* Where a node's zone comes from: podLabel, machine or env. Kubernetes copies the zone label of a machine to its pods from 1.35 on. */}}
{{- define "cmq.zoneSource" -}}
{{- $source := .Values.zoneSource | default "auto" }}
{{- if not (has $source (list "auto" "podLabel" "machine")) }}
{{- fail (printf "zoneSource is %v; give auto, podLabel or machine" $source) }}
{{- else if hasKey (.Values.env | default dict) "CMQ_NODE_ZONE" }}env
{{- else if ne $source "auto" }}{{ $source }}
{{- else if semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version }}podLabel
{{- else }}machine
{{- end }}
{{- end }}

{{/*
The text of an entry of env; the argument is a list of its name and its value. Helm has already turned an unquoted on or off into a Boolean,
and a number into a float. The server's settings take on and off, except for those in $booleans.
*/}}
{{- define "cmq.envValue" -}}
{{- $name := index . 0 }}
{{- $value := index . 1 }}
{{- $booleans := list "CMQ_CLUSTER_JOIN" "CMQ_TLS_REQUIRED" "CMQ_TLS_ADMIN_REQUIRED" }}
{{- $takesOff := or (and (hasPrefix "CMQ_" $name) (not (has $name $booleans))) (has $name (list "GOGC" "GOMEMLIMIT")) }}
{{- if and (kindIs "bool" $value) $takesOff }}{{ ternary "on" "off" $value }}
{{- else if kindIs "float64" $value }}{{ toJson $value }}
{{- else if kindIs "slice" $value }}{{ join "," $value }}
{{- else if kindIs "map" $value }}{{ fail (printf "env.%s is a map; give a single value or a list" $name) }}
{{- else }}{{ $value }}
{{- end }}
{{- end }}

{{/* The image and the restrictions of a container that runs "cmq kubernetes". */}}
{{- define "cmq.helperContainer" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.helperTag | default .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
{{- end }}

{{/* The labels of a job's pod. They differ from cmq.selector, or the pod would count as a node for services and the disruption budget. */}}
{{- define "cmq.jobSelector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}-job
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The metadata of the pods of all jobs. */}}
{{- define "cmq.jobPodMetadata" -}}
labels: {{- include "cmq.jobSelector" . | nindent 2 }}
{{- with .Values.jobPodAnnotations }}
annotations:
  {{- range $key, $value := . }}
  {{ quote $key }}: {{ quote $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
The metadata of a hook that runs before the release is applied; the argument is a list of the chart's context, the name and
the events. kubectl knows no hooks, and selects these objects by their component. Argo CD's manual says that it ignores all
of Helm's hooks once a chart has one of its own, as in rollout.yaml.
*/}}
{{- define "cmq.hookMetadata" -}}
name: {{ index . 1 }}
labels: {{- include "cmq.labels" (first .) | nindent 2 }}
  app.kubernetes.io/component: prepare
annotations:
  helm.sh/hook: {{ index . 2 }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  argocd.argoproj.io/hook: PreSync
{{- end }}

{{/* The fields that the pods of all jobs share. */}}
{{- define "cmq.jobPodFields" -}}
restartPolicy: Never
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The pod template of a job; the argument is a list of the chart's context, the name of the job and its service account, and the arguments.
With a fourth element, the pod gets the cluster secret. A variable names the file, because the image of 0.9.0 would refuse a flag. */}}
{{- define "cmq.jobPod" -}}
{{- $chart := index . 0 -}}
metadata: {{- include "cmq.jobPodMetadata" $chart | nindent 2 }}
spec:
  {{- include "cmq.jobPodFields" $chart | nindent 2 }}
  serviceAccountName: {{ index . 1 }}
  containers:
    - name: cmq
      args: {{ toJson (index . 2) }}
      {{- include "cmq.helperContainer" $chart | nindent 6 }}
  {{- if gt (len .) 3 }}
      env: [{name: CMQ_CLUSTER_SECRET_FILE, value: /etc/cmq/cluster-secret}]
      volumeMounts: [{name: cluster-secret, mountPath: /etc/cmq, readOnly: true}]
  volumes:
    - {{ include "cmq.secretVolume" (list "cluster-secret" (include "cmq.secret" $chart) "cluster-secret") }}
  {{- end }}
{{- end }}

{{/* The init container and the volumes with which a job runs --check-config: with the image, the variables and the files of the first pod, but
without its data. A failure keeps the job from restarting any pod. */}}
{{- define "cmq.checkConfig" -}}
{{- $node := (include (print .Template.BasePath "/nodes.yaml") . | fromYaml).spec.template.spec }}
{{- $server := first $node.containers }}
{{- $env := list (dict "name" "POD" "value" (printf "%s-1" (include "cmq.name" .))) }}
{{- $env = append $env (dict "name" "CMQ_NODE_ID" "value" (include "cmq.nodeIds" . | splitList "," | first)) }}
{{- range $server.env }}
{{- if not (.valueFrom).fieldRef }}{{ $env = append $env . }}{{ end }}
{{- end }}
{{- $check := include "cmq.helperContainer" . | fromYaml }}
{{- $_ := set $check "image" $server.image }}
{{- $_ = merge $check (dict "name" "check-config" "args" (list "server" "--check-config") "env" $env "volumeMounts" $server.volumeMounts) }}
{{- toYaml (dict "initContainers" (list $check) "volumes" (append $node.volumes (dict "name" "data" "emptyDir" dict))) }}
{{- end }}

{{/* A volume with some keys of a secret; the argument is a list of the volume's name, the secret's name and the keys. */}}
{{- define "cmq.secretVolume" -}}
{{- $items := list }}
{{- range slice . 2 }}{{ $items = append $items (dict "key" . "path" .) }}{{ end }}
{{- toJson (dict "name" (first .) "secret" (dict "secretName" (index . 1 | toString) "defaultMode" 0400 "items" $items)) }}
{{- end }}

{{- define "cmq.dataDir" -}}
{{ (.Values.env).CMQ_DATA_DIR | default "/var/lib/cmq" }}
{{- end }}
