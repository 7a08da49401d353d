# docs/kubernetes.md explains these.

# Three nodes survive the loss of one, five of two.
replicas: 3

image:
  repository: holdfast
  tag: ""  # empty: the chart's version
  pullSecrets: []  # names

# A secret that you have created, with the clients' password and the nodes' cluster-secret.
secret:
  name: ""  # empty: the release's name
  passwordKey: password
  clusterSecretKey: cluster-secret

# Options of conf/holdfast.yaml.
config:
  resident-memory: 1gb  # keep it below resources.limits.memory
# More variables, in the form of a container's `env`: HOLDFAST_USERS from a secret, for example.
env: []

resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 2Gi}

storage:
  size: 10Gi
  className: ""  # empty: the default class

tls:
  secretName: ""  # with tls.crt, tls.key and ca.crt; empty: no TLS
  authClients: false  # whether clients need a certificate

# Spreads the pods over the zones, and tells each node its zone.
zones:
  enabled: false
  podLabel: ""  # the label that has a pod's zone; empty: the one that Kubernetes sets from 1.35 on

nodeSelector: {}
tolerations: []
podAnnotations: {}

disruptionBudget:
  enabled: true
  maxUnavailable: 1

metrics:
  enabled: false  # the HTTP port, 7380, which also has the console
  # These two need the Prometheus Operator.
  serviceMonitor: false
  alerts: false
  labels: {}  # by which your Prometheus selects them

backup:
  schedule: ""  # as in "30 2 * * *"; empty: no backups
  destination: ""  # a directory as rclone names it: remote:bucket/holdfast
  secretName: ""  # with rclone's variables, such as RCLONE_CONFIG_REMOTE_TYPE
  keepDays: 0  # older backups are deleted after each new one; 0: never
  timeoutSeconds: 21600
  rcloneImage: rclone/rclone:1.68

# Of the jobs that make backups and remove nodes.
jobResources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 1Gi}
