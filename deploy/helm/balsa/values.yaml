image:
  # Build the image and push it to your own registry: see docs/deploy.md.
  repository: balsa
  # By default, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The name of the Service and the StatefulSet. By default, RELEASE-balsa.
fullnameOverride: ""
clusterDomain: cluster.local

# The number of shards, each with the voters and read replicas below. Each tenant lives on one
# shard, which the proxies find. Before you lower it, see docs/deploy.md.
shards: 1
# Spreads the default tenant over all shards, for good. Its RESP clients then need cluster mode, and
# its search indexes are dropped.
spreadDefaultTenant: false
# The number of voters. Change it with helm upgrade, which removes members before their pods.
replicas: 3
# The number of read replicas, behind the Service NAME-read.
readReplicas: 0

# The proxies behind the Service NAME-proxy, which hide failovers from applications.
proxy:
  replicas: 2
  # A stopping proxy serves its clients for up to this long, and then closes their connections.
  drainSeconds: 20
  # Flags of balsa proxy, such as { maxclients: 20000 }.
  config: {}
  resources:
    requests: { cpu: 50m, memory: 96Mi }
    limits: { memory: 512Mi }
  service:
    type: ClusterIP
    annotations: {}

auth:
  # A Secret with both keys below. Without it, the chart creates one.
  existingSecret: ""
  passwordKey: password
  clusterSecretKey: cluster-secret
  # For the chart's own Secret. By default they are random, and are kept across upgrades.
  password: ""
  clusterSecret: ""

# A stopping pod goes on serving for this long, while Services cease to send it new connections.
drainSeconds: 5

# Flags of balsa serve, such as { maxmemory: 1gb, maxmemory-policy: allkeys-lru }.
config: {}
extraEnv: []

sentinel:
  # Opens port 26379, where each node is a Redis Sentinel.
  enabled: false

tls:
  # RESP on port 6379 then uses TLS, and HTTPS on 8443 replaces HTTP.
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager creates it. The certificate is for
  # servers and clients, and names the Services, including NAME-proxy, and
  # *.NAME-nodes.NAMESPACE.svc.CLUSTERDOMAIN.
  existingSecret: ""
  # Requires client certificates.
  authClients: false
  # TLS between nodes. On a running cluster, upgrade to optional first.
  peers: required

backup:
  # s3://BUCKET/PREFIX, or file:///backups/DIR with existingClaim. Empty: no backups.
  to: ""
  keep: ""
  endpoint: ""
  region: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  existingSecret: ""
  # A ReadWriteMany claim, mounted at /backups.
  existingClaim: ""
  # A Secret whose key "key" encrypts the backups.
  encryptionSecret: ""

persistence:
  # To change the size or the class later, see docs/deploy.md.
  size: 10Gi
  storageClass: ""
  # What happens to the claims of voters when their number is reduced. With Delete,
  # kubectl scale --replicas=0 deletes all data.
  whenScaled: Retain

# Replacing a pod while another voter is down could cost the majority.
rollout:
  # Refuses helm upgrade while a voter is down, unless its pod is the first to be replaced.
  refuseWhenVoterDown: true
  # The time for the hook that checks this and removes members, including the pull of a new image.
  # Keep it below Helm's --timeout.
  hookTimeoutSeconds: 240
  # Makes any rolling update wait while a voter is not ready. Needs Kubernetes 1.30, and the right
  # to create a ValidatingAdmissionPolicy, which belongs to no namespace.
  admissionPolicy: true

resources:
  requests: { cpu: 100m, memory: 256Mi }
  limits: { memory: 512Mi }
# For the Jobs that remove members and add shards. They run beside the nodes.
jobResources:
  requests: { cpu: 10m, memory: 64Mi }
  limits: { memory: 256Mi }

# The Services that lead directly to the nodes.
service:
  type: ClusterIP
  annotations: {}

serviceAccount:
  # For example, the role that may write the backups.
  annotations: {}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# No machine gets a second voter while another machine has none. Zones are preferred where machines
# have them.
spread:
  # Lets voters share a machine if the others have no space. Its loss can then cost the majority.
  shareMachines: false
  # Further labels to spread over. Each machine must have all of them.
  topologyKeys: []
  # DoNotSchedule makes the spread over these labels a requirement.
  whenUnsatisfiable: ScheduleAnyway

podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

networkPolicy:
  # Restricts the peer port to the nodes, and the other ports of nodes and proxies to these clients.
  enabled: false
  # NetworkPolicy peers, including Prometheus. By default, all pods of the namespace.
  clients:
    - podSelector: {}

metrics:
  # These two need the Prometheus Operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    # A Secret with the key "token", which can only read metrics. Without it, the chart creates one.
    existingSecret: ""
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
  # A ConfigMap for Grafana's dashboard sidecar.
  dashboard:
    enabled: false
    labels: { grafana_dashboard: "1" }
