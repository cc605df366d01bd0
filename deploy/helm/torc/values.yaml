# The manual's page is operations/helm.md. NAME below is RELEASE-torc, or torc for the release torc.

image:
  repository: "" # required: the image in your registry, made from deploy/Dockerfile
  tag: "" # default: the chart's appVersion
  pullSecrets: [] # names of secrets

# Required: a secret with the keys `password` and `cluster-secret`. The chart generates none, since each rendering would change it.
existingSecret: ""

# The number of nodes, at least 3. Raising it restarts no pod.
# Lowering it before the last pods have left (`torc cluster leave NODE --watch`) can cost the majority. So can a rollback that lowers it.
replicas: 3

# Of each node, which sizes itself by the limits. The memory request defaults to its limit.
resources:
  requests:
    cpu: "1"
  limits:
    cpu: "2"
    memory: 2Gi

# Each node's volume. Kubernetes refuses a later change of these values.
storage:
  size: 50Gi
  className: "" # default: the default storage class

tls:
  enabled: false
  required: false # refuses plain connections; in a running cluster, set it only after all nodes and clients use TLS
  existingSecret: "" # with tls.crt, tls.key and ca.crt; default: NAME-tls

backup:
  enabled: false
  archive: false # also stores a point in time each minute
  schedule: "0 2 * * *"
  keep: 14d
  trialSize: 50Gi # the volume of Sunday's test restore, which needs space for all keys
  existingSecret: "" # with BACKUP_TO and the variables of S3; default: NAME-backup
  keySecret: "" # with the encryption key in `key`; default: NAME-backup-key, and no encryption if that is missing
  serviceAccountName: ""

# Settings of torcd. `redis-mode: standalone` becomes TORC_REDIS_MODE=standalone.
settings:
  advertise-endpoint: hostname
  fsync: always
