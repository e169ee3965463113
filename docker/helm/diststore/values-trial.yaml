# For a trial on one machine, such as kind or minikube. The data does not survive the loss of that machine.
onePodPerMachine: false
storage:
  size: 1Gi
resources:
  requests:
    cpu: 100m
    memory: 384Mi
  limits:
    memory: 768Mi
gateways:
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 512Mi
settings:
  Data:CacheBytes: 32MiB
  LocalCache:MaxBytes: 32MiB
  Limits:MaxClientMemory: 64MiB
