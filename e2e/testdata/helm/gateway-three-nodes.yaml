server:
  nodes: 3
  secret: store
  maxmemory: 4gb
  args: [--loglevel, warning]
  podAnnotations: {prometheus.io/port: "9121"}
gateway:
  enabled: true
  config:
    routes: [{upstream: "http://127.0.0.1:1", scope: authorization, reconcile: /reconcile, service: shop}]
