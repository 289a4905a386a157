{{- $name := include "cmq.name" . }}
{{- $zoneSource := include "cmq.zoneSource" . }}
{{- $readsMachine := eq $zoneSource "machine" }}
{{- $hasConfigFile := or $readsMachine .Values.nodeIds }}
{{- $tls := .Values.tls | default dict }}
{{- if and $tls.clientCASecret (not $tls.secret) }}
{{- fail "tls.clientCASecret needs a certificate for the nodes; set tls.secret" }}
{{- end }}
{{- $adminTLS := and $tls.secret (dig "admin" true $tls) }}
{{- $issuers := (.Values.auth).issuers }}
{{- $accountDir := "/var/run/secrets/kubernetes.io/serviceaccount" }}
{{- $issuerUsesAccount := contains $accountDir (toJson (list $issuers (.Values.env).CMQ_AUTH_ISSUERS)) }}
{{- $restoreFrom := (.Values.restore).from }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "cmq.labels" . | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false  # the chart of 0.5.0 renders no StatefulSet with restore.from
    {{- with $restoreFrom }}
    cmq/restore-from: {{ quote . }}
    {{- end }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.nodes }}
  ordinals: {start: 1}
  podManagementPolicy: Parallel  # a new cluster is bootstrapped when all nodes are there
  # With Parallel, a RollingUpdate stops a pod even while another is down. The job in rollout.yaml restarts the pods instead.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null
  selector:
    matchLabels: {{- include "cmq.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cmq.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.preStopSeconds .Values.shutdownSeconds 15 }}
      automountServiceAccountToken: false
      {{- if $readsMachine }}
      serviceAccountName: {{ $name }}-zone
      # Kubernetes would fill in this deprecated alias itself, and keep it after a later upgrade has deleted the account.
      serviceAccount: {{ $name }}-zone
      {{- end }}
      enableServiceLinks: false  # they would be variables that begin with CMQ_
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway  # not every cluster has zones
          labelSelector:
            matchLabels: {{- include "cmq.selector" . | nindent 14 }}
      {{- if .Values.allowSharedMachines }}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "cmq.selector" . | nindent 14 }}
      {{- else }}
      # Any two pods may have replicas of the same set.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "cmq.selector" . | nindent 18 }}
      {{- end }}
      {{- if or $restoreFrom $hasConfigFile }}
      initContainers:
      {{- end }}
      {{- if $restoreFrom }}
        - name: await-restore
          args: [kubernetes, await-restore, {{ include "cmq.dataDir" . | quote }}]
          {{- include "cmq.helperContainer" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/cmq, readOnly: true}
      {{- end }}
      {{- if $hasConfigFile }}
        - name: node-config
          args:
            - kubernetes
            - node-config
            - /run/cmq/node.yaml
            - --pod=$(POD_NUMBER)
            - --node-ids={{ include "cmq.nodeIds" . }}
            {{- if $readsMachine }}
            - --machine=$(MACHINE)
            {{- end }}
          env:
            - name: POD_NUMBER
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          {{- include "cmq.helperContainer" . | nindent 10 }}
          volumeMounts:
            - {name: node-config, mountPath: /run/cmq}
            {{- if $readsMachine }}
            - {name: service-account, mountPath: {{ $accountDir }}, readOnly: true}
            {{- end }}
      {{- end }}
      containers:
        - name: cmq
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server{{ if $hasConfigFile }}, --config=/run/cmq/node.yaml{{ end }}]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if not $hasConfigFile }}
            - name: CMQ_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- end }}
            {{- if eq $zoneSource "podLabel" }}
            - name: CMQ_NODE_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            - name: CMQ_AUTH_SECRET_ID
              valueFrom: {secretKeyRef: {name: {{ include "cmq.secret" . }}, key: secret-id}}
            {{- $env := dict "CMQ_DATA_DIR" "/var/lib/cmq" "CMQ_CLUSTER_NAME" $name "CMQ_SHUTDOWN_DEADLINE" (printf "%vs" .Values.shutdownSeconds) }}
            {{- $_ := set $env "CMQ_CLUSTER_SECRET_FILE" "/etc/cmq/cluster-secret" }}
            {{- $_ = set $env "CMQ_AUTH_SECRET_KEY_FILE" "/etc/cmq/secret-key" }}
            {{- if .Values.storage.keySecret }}
            {{- $_ = set $env "CMQ_STORAGE_KEY_FILE" "/etc/cmq-storage/storage-key" }}
            {{- end }}
            {{- if $tls.secret }}
            {{- $_ = set $env "CMQ_TLS_CERT_FILE" "/etc/cmq-tls/tls.crt" }}
            {{- $_ = set $env "CMQ_TLS_KEY_FILE" "/etc/cmq-tls/tls.key" }}
            {{- end }}
            {{- $tlsRequired := dig "required" true $tls | toString }}
            {{- if or $tls.secret (eq $tlsRequired "false") }}
            {{- $_ = set $env "CMQ_TLS_REQUIRED" $tlsRequired }}
            {{- end }}
            {{- if $adminTLS }}
            {{- $_ = set $env "CMQ_SERVER_CA" "/etc/cmq-tls/ca.crt" }}{{/* for commands under kubectl exec */}}
            {{- end }}
            {{- if $tls.clientCASecret }}
            {{- $_ = set $env "CMQ_TLS_CLIENT_CA_FILE" "/etc/cmq-client-ca/ca.crt" }}
            {{- end }}
            {{- if $issuers }}
            {{- $_ = set $env "CMQ_AUTH_ISSUERS" (toJson $issuers) }}
            {{- end }}
            {{- if gt (int .Values.nodes) 1 }}
            {{- $_ = set $env "CMQ_CLUSTER_NODES" (include "cmq.nodes" .) }}
            {{- end }}
            {{- if eq (include "cmq.replicas" .) "5" }}
            {{- $_ = set $env "CMQ_CLUSTER_REPLICAS" "5" }}
            {{- end }}
            {{- range $listener, $port := dict "HTTP" 7670 "TCP" 7671 "PEER" 7672 "ADMIN" 7673 }}
            {{- $_ = set $env (printf "CMQ_%s_ADDR" $listener) (printf ":%d" $port) }}
            {{- $_ = set $env (printf "CMQ_%s_ADVERTISE" $listener) (printf "$(POD).%s-nodes.%s.svc:%d" $name $.Release.Namespace $port) }}
            {{- end }}
            {{- range $key, $value := .Values.env }}
            {{- if not (kindIs "invalid" $value) }}{{ $_ = set $env $key (include "cmq.envValue" (list $key $value)) }}{{ end }}
            {{- end }}
            {{- if not (hasKey $env "CMQ_TLS_REQUIRED") }}
            {{- fail (print "tls.secret is not set, so keys and messages would cross the network unencrypted. "
              "Create a secret with a certificate (docs/operate/kubernetes.md), and pass --set tls.secret=NAME. "
              "To serve clients without TLS, as before or in a service mesh, pass --set tls.required=false") }}
            {{- end }}
            {{- range $key, $text := $env }}
            - {name: {{ $key }}, value: {{ $text | quote }}}
            {{- end }}
          ports:
            - {name: http, containerPort: 7670}
            - {name: tcp, containerPort: 7671}
            - {name: peer, containerPort: 7672}
            - {name: admin, containerPort: 7673}
          # A node answers when it has read its data, which may take minutes after a crash.
          startupProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.preStopSeconds }}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/cmq}
            - {name: secret, mountPath: /etc/cmq, readOnly: true}
            {{- if .Values.storage.keySecret }}
            - {name: storage-key, mountPath: /etc/cmq-storage, readOnly: true}
            {{- end }}
            {{- if $hasConfigFile }}
            - {name: node-config, mountPath: /run/cmq, readOnly: true}
            {{- end }}
            {{- if $tls.secret }}
            - {name: tls, mountPath: /etc/cmq-tls, readOnly: true}
            {{- end }}
            {{- if $tls.clientCASecret }}
            - {name: client-ca, mountPath: /etc/cmq-client-ca, readOnly: true}
            {{- end }}
            {{- if $issuerUsesAccount }}
            - {name: service-account, mountPath: {{ $accountDir }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: secret
          secret:
            secretName: {{ include "cmq.secret" . }}
            defaultMode: 0400
        {{- with .Values.storage.keySecret }}
        - name: storage-key
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0400
        {{- end }}
        {{- if $hasConfigFile }}
        - {name: node-config, emptyDir: {}}
        {{- end }}
        {{- with $tls.secret }}
        {{- $volume := list "tls" . "tls.crt" "tls.key" }}
        {{- if $adminTLS }}{{ $volume = append $volume "ca.crt" }}{{ end }}
        - {{ include "cmq.secretVolume" $volume }}
        {{- end }}
        {{- with $tls.clientCASecret }}
        - {{ include "cmq.secretVolume" (list "client-ca" . "ca.crt") }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if or $readsMachine $issuerUsesAccount }}
        # The server gets the credentials of the service account only if an issuer needs them.
        - name: service-account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
