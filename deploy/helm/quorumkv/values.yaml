# The values of the chart, with their defaults. docs/operations/helm.md explains how to use them.

# The number of nodes, best 3 or 5. Changing it adds and removes members. With 0, the cluster is
# paused, and keeps its members and volumes.
replicas: 3

# Build the image from the Dockerfile, and push it to your registry.
image:
  repository: quorumkv
  tag: '' # default: the version of the chart
  pullPolicy: IfNotPresent
  pullSecrets: [] # such as [{ name: registry }]

# The name of the StatefulSet and of the Service. Default: the name of the release, with -quorumkv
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
    renewBefore: 768h # earlier than the nodes warn, which is 30 days before the end
  # Further host names for a generated or issued certificate, such as that of a load balancer.
  extraNames: []

# Serves the API of etcd on port 2379.
etcd:
  enabled: false

# Any further settings of the nodes, as in their file, such as { limits: { dataBytes: 4GiB } }.
# Entries of auth.clients are added to those of the chart. A change restarts the pods in turn.
config: {}

# The volume of each node. Kubernetes does not let an upgrade change these.
storage:
  size: 10Gi
  className: '' # default: that of the cluster

backups:
  # Where the cluster archives its data: s3://bucket/prefix, or else a PersistentVolumeClaim of its
  # own that all pods can mount (ReadWriteMany).
  to: ''
  existingClaim: ''
  every: 1h
  keep: 24h
  # Whether pods that all have empty volumes restore the archive: if-exists, always or never.
  restore: if-exists
  s3:
    endpoint: ''
    region: ''
    # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. If it is empty, the nodes
    # use the role of their service account.
    existingSecret: ''

# One-off actions; see "Recover" in docs/operations/helm.md. A change restarts no pod, so delete those that it
# concerns. A pod does not repeat an action, so a value that stays here does no harm.
recovery:
  # The present time, as from date -u +%FT%TZ. The next four need it, and hold for an hour.
  requestedAt: ''
  forceNewCluster: '' # the pod whose data becomes a new cluster, such as quorumkv-0
  rejoin: [] # the pods that set their data aside, and get that of the others
  restoreAt: '' # the moment that pods with empty volumes restore, such as 2026-03-01T13:05:30Z
  skipFailedEntry: false # skips an entry that stops every pod; delete all pods
  # A pod that waits for one of these two writes the value into its log.
  takeOver: '' # takes the archive from a cluster that may still exist
  acceptCopy: [] # starts from copied volumes; one entry for each pod

serviceAccount:
  create: true
  name: '' # default: that of the StatefulSet
  annotations: {} # such as { eks.amazonaws.com/role-arn: ... }

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  # Only the nodes themselves reach the port of the peers.
  enabled: true
  # Who reaches the ports for clients, as in "from" of a NetworkPolicy. Default: this namespace.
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
    # The namespace of Prometheus, which the NetworkPolicy admits.
    prometheusNamespace: monitoring
    # A Secret whose key "token" belongs to a user without roles. If it is empty, Prometheus gets
    # metrics-token, which may also read every key.
    tokenSecret: ''
  prometheusRule:
    enabled: false
    labels: {}

resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }

# How long a pod goes on serving when it is told to stop, until no Service leads to it any more.
stopDelaySeconds: 5

# Whether to leave out the ids 1000 below, since OpenShift assigns its own: auto, true or false.
openShift: auto

# These two meet the profile "restricted".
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
