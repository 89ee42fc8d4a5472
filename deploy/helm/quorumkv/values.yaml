# The chart's values and their defaults. docs/operations/helm.md explains how to use them.

# The number of nodes, ideally 3 or 5. Changing it adds or removes members. With 0, the cluster is
# paused, and keeps its members and volumes.
replicas: 3

# Build the image from the Dockerfile, and push it to your registry.
image:
  repository: quorumkv
  tag: '' # default: the chart's version
  pullPolicy: IfNotPresent
  pullSecrets: [] # such as [{ name: registry }]

# The name of the StatefulSet and the Service. Default: the release name, with -quorumkv
# added unless it contains that word. It can't be changed later.
fullnameOverride: ''
clusterDomain: cluster.local

auth:
  # A Secret with the keys admin-token and peer-secret, and metrics-token if the ServiceMonitor
  # needs it. If it is empty, the chart generates one, which outlives the release.
  existingSecret: ''

tls:
  # Without existingSecret and certManager, the chart generates a CA and a certificate that are
  # valid for ten years, and outlive the release.
  enabled: true
  # A Secret with the keys tls.crt, tls.key and ca.crt.
  existingSecret: ''
  certManager:
    # The issuer of the certificate, such as { name: internal-ca, kind: ClusterIssuer }.
    issuerRef: {}
    duration: 2160h
    renewBefore: 768h # before the nodes start warning, 30 days ahead of expiry
  # Extra host names for a generated or issued certificate, such as a load balancer's.
  extraNames: []

# Serves the etcd API on port 2379.
etcd:
  enabled: false

# Additional node settings, as in the configuration file, such as { limits: { dataBytes: 4GiB } }.
# Entries of auth.clients are added to the chart's own. A change triggers a rolling restart.
config: {}

# The volume of each node. Kubernetes does not let an upgrade change these.
storage:
  size: 10Gi
  className: '' # default: the cluster's default StorageClass

backups:
  # Where the cluster archives its data: s3://bucket/prefix, or a dedicated PersistentVolumeClaim
  # that all pods can mount (ReadWriteMany).
  to: ''
  existingClaim: ''
  every: 1h
  keep: 24h
  # What pods do if all start with empty volumes: restore the archive (if-exists or always), wait for
  # you (manual), or start empty (never).
  restore: if-exists
  s3:
    endpoint: ''
    region: ''
    # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. If it is empty, the nodes
    # use their service account's role.
    existingSecret: ''

# One-off actions; see "Recover" in docs/operations/helm.md. Changing them doesn't restart pods, so
# delete the affected pods. A pod never repeats an action, so it is safe to leave values set.
recovery:
  # The current time, from date -u +%FT%TZ. The next four require it, and apply for an hour.
  requestedAt: ''
  forceNewCluster: '' # the pod whose data becomes a new cluster, such as quorumkv-0
  rejoin: [] # the pods that set their data aside, and copy it from the others
  restoreAt: '' # the point in time to restore into empty volumes, such as 2026-03-01T13:05:30Z
  skipFailedEntry: false # skips an entry that stops every pod; delete all pods
  # A pod that is waiting for one of these two settings logs the value to use.
  takeOver: '' # takes over the archive from a cluster that may still exist
  acceptCopy: [] # starts from copied volumes; one entry for each pod

serviceAccount:
  create: true
  name: '' # default: the StatefulSet's name
  annotations: {} # such as { eks.amazonaws.com/role-arn: ... }

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  # Only the nodes can reach the peer port.
  enabled: true
  # Who can reach the client ports, as in "from" of a NetworkPolicy. Default: this namespace.
  clients:
    - podSelector: {}

podDisruptionBudget:
  enabled: true

# Whether the pods are spread over zones, and over machines: preferred, required or none.
spread:
  zones: preferred
  hosts: preferred

# For the Prometheus Operator.
metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
    # Prometheus's namespace, which the NetworkPolicy allows.
    prometheusNamespace: monitoring
    # A Secret whose key "token" Prometheus sends. If it is empty, Prometheus gets metrics-token,
    # which reads all metrics and no keys.
    tokenSecret: ''
  prometheusRule:
    enabled: false
    labels: {}

resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }

# How long a stopping pod keeps serving, so that Services have time to stop routing to it.
stopDelaySeconds: 5

# Whether to omit the user and group ids below, because OpenShift assigns its own: auto, true or false.
openShift: auto

# These two satisfy the "restricted" Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

podLabels: {}
podAnnotations: {}
priorityClassName: ''
nodeSelector: {}
tolerations: []
nodeAffinity: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
