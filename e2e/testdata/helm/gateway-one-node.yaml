gateway:
  enabled: true
  replicas: 1
  config:
    service: shop
    routes: [{upstream: "http://127.0.0.1:1", scope: authorization}]
