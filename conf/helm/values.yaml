# docs/kubernetes.md explains these.

# Three nodes survive the loss of one, five of two.
replicas: 3

# The objects are named after the release; in a dependency of another chart, RELEASE-CHART.
# Don't change the name of an installed release: its volumes go by that name.
nameOverride: ""  # gives RELEASE-THIS
fullnameOverride: ""  # gives THIS

image:
  repository: holdfast
  tag: ""  # empty: the chart's version. Quote one such as 1.0 or 0012345, which YAML would change
  digest: ""  # sha256:…, in place of the tag
  pullPolicy: ""  # empty: Kubernetes's default
  pullSecrets: []  # names, or {name: …}

# A secret that you have created, with the clients' password and the nodes' cluster-secret.
secret:
  name: ""  # empty: as the other objects
  passwordKey: password
  clusterSecretKey: cluster-secret  # with -previous appended: the old one, while it is changed

# pure: all keys are in memory only, and are evicted. memory: so are those of database 1.
# durable: database 1 is evicted, and survives a failover. Empty: no key is evicted.
cache: ""

# Options of conf/holdfast.yaml. Unless it is given here, maxmemory follows from resources.limits.memory.
config:
  resident-memory: 1gb  # this default is lowered to fit maxmemory, and left out for a cache
# More variables, in the form of a container's `env`: HOLDFAST_USERS from a secret, for example.
env: []

resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 2Gi}

storage:
  size: 10Gi
  className: ""  # empty: the default class; "-": no class

service:
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []

tls:
  secretName: ""  # with tls.crt, tls.key and ca.crt; empty: no TLS
  authClients: false  # whether clients need a certificate

# Spreads the pods over the zones, and tells each node its zone.
zones:
  enabled: false
  podLabel: ""  # the label that has a pod's zone; empty: the one that Kubernetes sets from 1.35 on

upgrade:
  checkMajority: true  # refuses an upgrade that would stop the cluster because a pod is down

commonLabels: {}  # of all objects and pods

# Of the pods of both nodes and jobs.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podSecurityContext:
  enabled: true  # false leaves these three ids to the platform, as OpenShift wants
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999

# Of the nodes' pods.
podLabels: {}
podAnnotations: {}
affinity: {}  # empty: they prefer different machines
extraVolumes: []
extraVolumeMounts: []

# Of the nodes and the backups.
serviceAccount:
  create: false
  name: ""  # empty: as the other objects if it is created, else the namespace's default
  annotations: {}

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

# Of the jobs that make backups, check an upgrade and remove nodes.
jobResources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 1Gi}
jobPodLabels: {}
jobPodAnnotations: {}
