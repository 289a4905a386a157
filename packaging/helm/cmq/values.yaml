# Nodes of the cluster: 1, or at least 3. Each node needs its own volume and its own machine. Before you lower this number, drain the nodes
# of the pods with the highest numbers: see "Scaling" in docs/operate/kubernetes.md.
nodes: 3

# Replicas of each message in a new cluster: 3, or 5 with at least five nodes. With 5, the disruption budget lets two pods be down.
# To change a running cluster, see "Scaling" in docs/operate/kubernetes.md.
replicas: 3

# By default a node's id is the number of its pod. The id of a removed node cannot be used again, so map its pod to a new id: {4: 6} gives pod 4 the id 6.
nodeIds: {}

# true lets several pods run on one machine, for a trial. The loss of that machine then stops queues.
allowSharedMachines: false

# How a node learns its zone, the label topology.kubernetes.io/zone of its machine:
#   podLabel  from the copy of the label that Kubernetes 1.35 and later puts on the pod. On older versions the node has no zone.
#   machine   an init container reads it from the Kubernetes API. The chart creates a ClusterRole to get Node objects.
#   auto      podLabel from Kubernetes 1.35 on, otherwise machine.
zoneSource: auto

# Build it with make image, and push it to a registry that Kubernetes reaches.
image:
  repository: cmq
  tag: ""  # empty: appVersion of the chart
  # For the chart's jobs and init containers.
  helperTag: ""  # empty: the same as tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The access key with which the cluster begins, and the cluster's secret. Empty: a job creates them once, and they are kept.
# Otherwise the name of a secret with the keys secret-id, secret-key and cluster-secret (a line from: cmq cluster secret).
existingSecret: ""

storage:
  size: 20Gi
  class: ""  # empty: the default of Kubernetes. Fast local disks serve best: every confirmed message is synced
  # The name of a secret whose key storage-key has the keys that encrypt the volumes (lines from: cmq cluster secret). Empty: no encryption.
  # The chart never creates this secret, because the data is lost with it.
  keySecret: ""

tls:
  # The name of a secret with the keys tls.crt, tls.key and ca.crt. Nodes reload a renewed certificate.
  # The chart refuses to render without one, unless required is false.
  secret: ""
  required: true  # false admits clients without TLS: while you migrate them, or if a service mesh encrypts
  # Backups and commands in the pods use TLS too; env.CMQ_TLS_ADMIN_REQUIRED enforces that, also for Prometheus.
  # Set false if the secret has no ca.crt, or the certificate cannot name NAME-nodes.NAMESPACE.svc.
  admin: true
  clientCASecret: ""  # for mutual TLS: the name of a secret whose ca.crt signs the clients' certificates

auth:
  # As in docs/operate/roles.md. If an issuer names files of the pod's service account, the chart mounts them.
  issuers: []

# A CronJob that runs cmq backup create. The restore job uses the values from s3Endpoint on too.
backup:
  destination: ""  # s3://BUCKET/PREFIX, or a folder in backup.extraVolumeMounts. Empty: no backups
  schedule: "0 3 * * *"
  keep: 7  # generations
  deadlineSeconds: 72000  # a run that hangs is stopped, so that it does not block the next one
  s3Endpoint: ""  # for another service than Amazon S3
  envSecret: ""  # the name of a secret with variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION
  serviceAccountName: ""  # instead of an access key: your service account with a role for the bucket
  keySecret: ""  # the name of a secret whose key backup-key has the keys that encrypt the backup; needed with storage.keySecret
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  extraVolumes: []
  extraVolumeMounts: []

# While from is set, a job restores this backup into the first pod's empty volume. No new node starts, and no backup is taken.
restore:
  from: ""
  generation: 0  # 0: the newest
  plaintext: false  # true restores an encrypted backup without storage.keySecret

# Further files for the nodes, in the form of a pod's volumes and a container's volumeMounts.
extraVolumes: []
extraVolumeMounts: []

# Further settings, as variables of the server.
env: {}
#  CMQ_LOG_LEVEL: debug

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# For clients. LoadBalancer makes the queues reachable from outside, so keep tls.required with it.
service:
  type: ClusterIP
  annotations: {}

# After this the node gets SIGTERM. Until then the service has stopped to send it new clients.
preStopSeconds: 5
# As CMQ_SHUTDOWN_DEADLINE.
shutdownSeconds: 45

# Who may reach which port. Clients may come from anywhere, other nodes from the cluster's own pods only.
networkPolicy:
  enabled: true
  # Who may reach port 7673 for metrics, beside the pods of the cluster. Prometheus also needs the token in the secret NAME-metrics.
  metricsFrom: []
#   - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}

nodeSelector: {}
tolerations: []
podAnnotations: {}
# For the pods of all jobs. A sidecar can keep a job from ending, so turn it off here: {sidecar.istio.io/inject: "false"}
jobPodAnnotations: {}
