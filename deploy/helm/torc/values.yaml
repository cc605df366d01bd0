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

# Of each node, which sizes itself by the limits. The memory request defaults to its limit. A request above its limit is refused.
# `cpu: ""` removes that request or limit.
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

# Whether separate zones and machines for the nodes are `preferred` or `required`.
spread:
  zones: preferred
  machines: preferred

# Fields of every pod, also of those that make backups. You can add nodeSelector, tolerations and priorityClassName.
pod:
  automountServiceAccountToken: false # Torc does not use the Kubernetes API
  securityContext: {} # replaces the default as a whole: user, group and fsGroup 999, and the seccomp profile RuntimeDefault
podLabels: {}
podAnnotations: {}

tls:
  enabled: false
  required: false # refuses plain connections; in a running cluster, set it only after all nodes and clients use TLS
  existingSecret: "" # with tls.crt, tls.key and ca.crt; default: NAME-tls

backup:
  enabled: false
  to: "" # s3://BUCKET/PREFIX; default: BACKUP_TO in the secret below
  env: {} # variables that are not secret, such as AWS_REGION
  archive: false # also stores a point in time each minute
  schedule: "0 2 * * *"
  keep: 14d
  trialSize: 50Gi # the volume of Sunday's test restore, which needs space for all keys
  memory: "" # of each pod; default: 2Gi to back up, 1Gi to archive or restore
  existingSecret: "" # with the keys of S3; default: NAME-backup, which may be missing if `to` is set
  keySecret: "" # required: a secret with the encryption key in `key`; backups fail while it is missing
  unencrypted: false # true: instead of keySecret. Such backups hold no users
  serviceAccountName: "" # an existing account; its role can replace the keys of S3

# Only while you recover from lost volumes: see the manual.
recovery:
  survivor: "" # a pod that has its data, such as NAME-0; all pods join it
  foundAnew: false # that pod starts a new cluster from its data, which can't be undone

# Settings of torcd. `redis-mode: standalone` becomes TORC_REDIS_MODE=standalone.
settings:
  advertise-endpoint: hostname
  fsync: always
