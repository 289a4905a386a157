# Nodes of the cluster: 1, or at least 3. Each node needs its own volume and its own machine. Before you lower this number, drain the nodes
# of the pods with the highest numbers: see "Scaling" in docs/operate/packages.md.
nodes: 3

# Replicas of each message in a new cluster: 3, or 5 with at least five nodes. With 5, the disruption budget lets two pods be down.
# To change a running cluster, see "Scaling" in docs/operate/packages.md.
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
  helperTag: ""  # for the chart's jobs and init container, which need 0.3.0 or later; empty: the same as tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The access key with which the cluster begins, and the cluster's secret. Empty: they are made at the first installation, and kept.
# Otherwise the name of a secret with the keys secret-id, secret-key and cluster-secret (a line from: cmq cluster secret). Tools that only
# render the chart, such as Argo CD, need this: they would make new ones each time.
existingSecret: ""

storage:
  size: 20Gi
  class: ""  # empty: the default of Kubernetes. Fast local disks serve best: every confirmed message is synced
  # The name of a secret whose key storage-key has the keys that encrypt the volumes (lines from: cmq cluster secret). Empty: no encryption.
  # The chart never creates this secret, because the data is lost with it.
  keySecret: ""

# Further settings, as variables of the server.
env: {}
#  CMQ_LOG_LEVEL: debug

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# For clients. LoadBalancer makes the queues reachable from outside, where what clients say is not encrypted.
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
  # Who may reach port 7673 for metrics, beside the pods of the cluster. It serves profiles too.
  metricsFrom: []
#   - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}

nodeSelector: {}
tolerations: []
podAnnotations: {}
