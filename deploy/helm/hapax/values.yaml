image:
  repository: hapax # its name in your registry
  tag: "" # by default the version of the chart
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# Where the records are.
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
  nodes: 1 # or 3, each on another machine. Kubernetes cannot change this in an installed release
  # The name of a Secret with the key password, and for three nodes cluster-secret. By default the name of the server.
  secret: ""
  maxmemory: 1gb
  args: [] # further directives, such as [--loglevel, warning]
  storage:
    size: 10Gi
    className: ""
  resources: # maxmemory counts keys and values only, so change both together
    requests: {cpu: 250m, memory: 2Gi}
    limits: {memory: 2Gi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []

gateway:
  enabled: false
  replicas: null # by default 2, and 1 with store: own
  # The file of hapax gateway --config, without listen and admin. A change restarts the gateways one by one.
  config:
    routes: []
    # - upstream: http://shop:3000
    #   path: /webhooks/stripe
    #   webhook: stripe
    #   secret-file: /secrets/stripe/signing-secret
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
  terminationGracePeriodSeconds: 35 # raise it with stop-timeout and stop-delay
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
