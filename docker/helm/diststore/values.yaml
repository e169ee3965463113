image:
  repository: diststore
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# At least 3. The first three pods are the voters. Any two pods can be the masters.
replicas: 3

# The name of a Secret of your own, with the keys that README.md lists. Empty: the chart generates one.
existingSecret: ""

# Settings of docs/reference/settings.md, such as {"Data:MaxBytes": "4GiB"}.
# Unless you set it here, the quota Data:MaxBytes is a quarter of storage.size.
# A cluster-wide setting changes without a restart. If you remove one here, the cluster keeps its value.
settings: {}
# Further environment variables, as in a container's spec.
env: []
# Further volumes of the nodes and gateways, as in a pod's spec. For example, for TLS:
#   volumes: [{name: tls, secret: {secretName: my-certificate, defaultMode: 0440}}]
#   volumeMounts: [{name: tls, mountPath: /tls, readOnly: true}]
#   settings: {"Https:CertificateFile": /tls/tls.crt, "Https:KeyFile": /tls/tls.key}
volumes: []
volumeMounts: []

# The volume of each pod: no NFS. Kubernetes refuses to change these in an upgrade.
storage:
  size: 10Gi
  # Empty: the default class.
  className: ""

# There is no CPU limit, because throttling looks like a failure to the other nodes.
resources:
  requests:
    cpu: 500m
    memory: 1536Mi
  limits:
    memory: 1536Mi

# If false, one machine can have both masters, and its loss can lose data.
onePodPerMachine: true

# The longest time for which a primary delays its stop while the other master syncs.
syncWaitSeconds: 300

service:
  type: ClusterIP
  annotations: {}

# Gateways serve clients without a store, behind a Service of their own. README.md says which other values they share.
gateways:
  replicas: 0
  resources:
    requests:
      cpu: 250m
      memory: 1Gi
    limits:
      memory: 1Gi

backup:
  # The name of a volume claim, such as that of ../backups.yaml. Empty: no backups.
  claim: ""
  schedule: "0 3 * * *"
  keep: 7

# Replaces the nodes with pods for a restore. README.md has the steps.
restoring: false

# Only this release's pods reach the ports between nodes. A sidecar needs the label that README.md shows.
networkPolicy:
  enabled: false
  # Who reaches HTTP and Redis, as in "from" of a NetworkPolicy. Include Prometheus. Default: this namespace.
  clients: [{podSelector: {}}]

# These two need the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
# Empty: the nodes spread over zones where possible.
topologySpreadConstraints: []
priorityClassName: ""
