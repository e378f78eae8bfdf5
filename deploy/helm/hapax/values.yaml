image:
  repository: hapax # its name in your registry
  tag: "" # by default the version of the chart
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

serviceAccount: # of all pods
  create: false
  name: "" # by default that of the namespace, or with create the name of the server
  annotations: {}
  mountToken: false # Hapax needs none, but a sidecar may

# Where the records are. The chart refuses a change, because another store would lack them.
#   server    in the server below
#   own       in the gateway's own store, on one disk. It allows only one gateway
#   external  in PostgreSQL, or in a Hapax server outside this release
store: server

# For store: external.
externalStore:
  secret: "" # the name of a Secret
  key: url # its key with the URL, such as postgres://user:password@host/database

# For store: server.
server:
  nodes: 1 # or 3, each on another machine and with its own address, such as NAME-0.NAME:6379
  # With three nodes: clients see a Redis Cluster at NAME-cluster, in place of NAME-leader. When you first set it, the
  # Service NAME-leader is removed, and the gateways have no store until the nodes have restarted.
  clusterEnabled: false
  # To add a group, raise this number, and run: kubectl exec NAME-0 -- hapax cluster rebalance --yes
  # Adding the second group restarts the first group's pods one by one.
  # To remove the last group, run hapax cluster drain and hapax cluster forget for it, and then lower this number.
  # A rollback or an uninstall leaves added groups running, with their disruption budgets and, under Helm, their backup jobs.
  groups: 1 # of three nodes each, which share the keys. It needs clusterEnabled. All values below are for each node
  # The name of a Secret with the key password, and for three nodes cluster-secret. By default the name of the server.
  # During a rotation it also has cluster-second-secret.
  secret: ""
  maxmemory: 1gb
  args: [] # further directives, such as [--loglevel, warning, --maxclients, "20000"]
  env: [] # as in a container
  storage:
    size: 10Gi
    className: ""
  resources: # maxmemory counts keys and values only, so change both together
    requests: {cpu: 250m, memory: 2Gi}
    limits: {memory: 2Gi}
  podLabels: {}
  podAnnotations: {}
  sidecars: [] # containers, which start before Hapax and stop after it. They need Kubernetes 1.29
  volumes: []
  volumeMounts: [] # of Hapax's container
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

gateway:
  enabled: false
  replicas: null # by default 2, and 1 with store: own
  autoscaled: false # leaves the number of gateways to your HorizontalPodAutoscaler
  # The file of hapax gateway --config, without listen and admin. A change restarts the gateways one by one.
  config:
    # service: shop # required, unless store is own. The same name in all gateways of this service
    routes: []
    # - upstream: http://shop:3000
    #   path: /webhooks/stripe
    #   webhook: stripe
    #   secret-file: /secrets/stripe/signing-secret
    #   inbox: true
  # Names of Secrets. Each key becomes the file /secrets/NAME/KEY, which the gateway reads again when it changes.
  secrets: []
  env: [] # as in a container, such as [{name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector:4318"}]
  service:
    type: ClusterIP
    port: 80
    annotations: {}
  storage: # for store: own
    size: 10Gi
    className: ""
  # By default 768Mi of memory, and 3Gi with store: own. Raise it with max-buffer-memory and max-store-memory.
  resources: {}
  terminationGracePeriodSeconds: 35 # the chart raises it to fit stop-delay and stop-timeout
  podLabels: {}
  podAnnotations: {}
  sidecars: [] # as for the server
  volumes: []
  volumeMounts: []
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

# Runs hapax server backup for store: server or store: own, on the machine of the first pod of each group.
backup:
  enabled: false
  # For one node or store: own. A second container in the store's pod copies the log each second, and there are no jobs.
  # That pod cannot start without the claim NAME-backup, and three pods could not share it. Writes made during a shutdown
  # may not be copied until the next startup.
  follow: false
  every: 1h # with follow: the time between two generations
  schedule: "0 * * * *" # of the jobs
  keepJobSeconds: 60 # a finished job keeps its log for so long. Meanwhile the store's claim cannot be deleted
  # The jobs and the store share a disk, so they need one SELinux level, such as "s0:c12,c34". By default the chart
  # derives it from the release. With none, and by default in OpenShift, it leaves the level to the cluster.
  seLinuxLevel: ""
  keep: 48 # generations
  keepDaily: 0
  keepWeekly: 0
  storage: # this disk stays after an uninstall
    size: 50Gi
    className: ""
  mirror: # a second copy, outside of Kubernetes
    remote: "" # of rclone, such as offsite:hapax-backups. Further groups use its folders g2, g3 and so on
    secret: "" # the name of a Secret with the key rclone.conf
    image: rclone/rclone:1
  restore: "" # disk or mirror, for one install or upgrade: the store begins with a backup from there
  group: 0 # to restore. 0 is all of them
  generation: 0 # to restore. 0 is the newest
  until: "" # the restore leaves out the writes from this time on, such as "2027-01-15T08:00:10.250Z"
  keepOperations: false # with until: keep the records of later operations, so that they do not run again
  resume: false # with restore: let operations begin without hapax ops resume, because none ran after the backup
  env: []
  resources: {}
  podLabels: {}
  podAnnotations: {}
