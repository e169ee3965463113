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

# Settings of docs/settings.md, such as {"Data:MaxBytes": "4GiB"}.
settings: {}
# Further environment variables, as in a container's spec.
env: []

# The volume of each pod: twice the size of the data, and no NFS. Kubernetes refuses to change these in an upgrade.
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

# Needs the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
