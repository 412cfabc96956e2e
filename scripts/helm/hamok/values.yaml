# The manual's pages are docs/start/kubernetes.md and docs/operate/kubernetes.md.

# The number of nodes in each shard: 1, 3 or 5. Before you lower it, remove the members with RAFT REMOVE.
replicas: 3

# The number of shards, each a StatefulSet. More than one turns cluster mode on, and needs Redis Cluster clients
# or "standalone".
# "helm upgrade" moves the slots when it changes, and deletes a shard's StatefulSet only after draining it.
shards: 1
# If the remaining shards lack the memory for a drained shard's keys, they evict keys by their maxmemory-policy.
# Otherwise the drain is refused.
evictOnDrain: false

standalone:
  # Serves clients without cluster support on port 6380, with the keys of all shards. The Service NAME-standalone has
  # the data nodes of all shards.
  enabled: false
  # Serves them on port 6379 instead, so that they keep their address, and cluster clients on port 6380.
  # On a running release, finish this upgrade before you raise "shards".
  mainPort: false

witness:
  # Makes one of 3 replicas a witness, or two of 5, in each shard. A witness votes and stores the Raft log and a
  # snapshot, but loads no data and serves no clients. This value cannot change after the installation.
  # Upgrades do not restart the witnesses: delete their pods afterwards, one at a time.
  enabled: false
  # The memory limit must be at least 100 MB plus twice the largest command or transaction.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 256Mi
  # Default: the values of "persistence". A witness needs little memory, but nearly as much disk as a data node.
  persistence:
    size: ""
    storageClass: ""
  # Default: the values of the same name for the other pods.
  nodeSelector: {}
  tolerations: []

image:
  # Required. No Hamok image is published: build one and push it to your registry.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # If set, it is used instead of the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The name of the StatefulSet and the client Service. Default: the release name, followed by "-hamok" unless it
# contains that word. It is part of the members' addresses, like clusterDomain, so neither can change later.
fullnameOverride: ""
clusterDomain: cluster.local

auth:
  # Whether clients need a password. The nodes always authenticate each other.
  enabled: true
  # Default: a random password, which is kept over upgrades. An upgrade with a new password restarts the pods.
  password: ""
  # A Secret with the keys "password" and "raft-secret", to use instead of a generated one. Required with tools that
  # render the chart without access to the cluster, such as "helm template" and Argo CD.
  existingSecret: ""

# A size, or a percentage of the container's memory limit.
maxmemory: 70%
# More directives, in the format of redis.conf. They override the chart's. An upgrade restarts the pods, which apply
# the lines that were added, changed or removed. This goes into a ConfigMap, so give "user" lines only password hashes.
config: ""

resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 1Gi

# Each node has a volume claim. Kubernetes does not allow these values to change after the installation.
persistence:
  size: 8Gi
  # Default: the cluster's default class.
  storageClass: ""

service:
  type: ClusterIP
  annotations: {}

tls:
  # Encrypts client connections, on the same port. There is then no unencrypted client port.
  enabled: false
  # Required with TLS: a Secret with the keys tls.crt, tls.key and ca.crt, as cert-manager writes it.
  existingSecret: ""
  # Whether clients need a certificate from the same CA.
  authClients: true
  # Whether the nodes connect to each other with TLS.
  peers: true

sentinel:
  # Answers Redis Sentinel's discovery commands on port 26379.
  enabled: false
  masterName: mymaster

podDisruptionBudget:
  # Lets a drain evict one node of each shard at a time. There is no budget for a single node.
  enabled: true

# "required" puts the nodes of a shard on different hosts. "preferred" also schedules with too few hosts.
podAntiAffinity: required

monitoring:
  # These need the Prometheus Operator. Set the labels by which your Prometheus selects them.
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}

networkPolicy:
  # Restricts the peer port to the nodes, and the other ports to the sources below.
  enabled: false
  # NetworkPolicy peers that may use both client ports and the Sentinel port. Default: the namespace's pods.
  clients:
    - podSelector: {}
  # NetworkPolicy peers that may use the HTTP port. Add the namespace of your Prometheus.
  monitoring:
    - podSelector: {}

backup:
  # A CronJob that fetches an RDB file of each shard, all from one moment, and stores them on a volume of its own.
  # That volume's claim may stay pending until the first backup, and "helm --wait" waits for it.
  enabled: false
  schedule: "0 3 * * *"
  # The number of backups to keep.
  keep: 7
  # A backup that takes longer fails, so that it cannot block the following ones.
  timeoutSeconds: 3600
  # A volume claim to use instead of a new one.
  existingClaim: ""
  size: 8Gi
  storageClass: ""
  # The Job that moves slots after a change of "shards" has these resources too.
  resources:
    requests:
      cpu: 100m
      memory: 64Mi
  # Runs an idle pod, NAME-backups, with the backups in /backups. Use it to copy them with "kubectl exec".
  shell: false

# Runs the pods without the server, so that you can export or restore their data directories.
maintenance: false
# The same for only these shards, such as [1]. The first shard has the number 0.
maintenanceShards: []

# While a pod is down, "helm upgrade" refuses to restart another one that the quorum needs. The number of a revision
# permits that for one upgrade, and true for all.
allowQuorumLoss: false

# A stopping pod keeps serving for this long, until the Service no longer sends it new connections.
shutdownDelaySeconds: 3

# Any user id works. On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

podAnnotations: {}
podLabels: {}
priorityClassName: ""
# If your hosts have several CPU architectures, name that of the image here, as in "kubernetes.io/arch: arm64".
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# If set, it replaces the affinity that podAntiAffinity selects. A required podAffinity also replaces the one that keeps
# the pods on one CPU architecture.
affinity: {}
