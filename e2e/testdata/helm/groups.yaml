server: {nodes: 3, clusterEnabled: true, groups: 2}
gateway:
  enabled: true
  config:
    service: shop
    routes: [{upstream: "http://127.0.0.1:1", scope: authorization}]
backup: {enabled: true, mirror: {remote: "offsite:hapax"}}
