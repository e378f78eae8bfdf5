store: external
externalStore: {secret: postgres, key: uri}
image: {repository: registry.example.com/hapax, tag: v1.2.3, pullSecrets: [registry]}
gateway:
  enabled: true
  replicas: 3
  secrets: [old.stripe, stripe]
  env:
    - {name: GITHUB_SECRET, valueFrom: {secretKeyRef: {name: github, key: secret}}}
  service: {type: LoadBalancer, port: 8000, annotations: {example.com/internal: "true"}}
  resources: {limits: {memory: 1Gi}}
  podAnnotations: {prometheus.io/port: "9090"}
  nodeSelector: {pool: web}
  tolerations: [{key: web, operator: Exists}]
  config:
    routes:
      - {upstream: "http://127.0.0.1:1", path: /github, webhook: github, secret-env: GITHUB_SECRET, service: shop, inbox: true}
      - upstream: http://127.0.0.1:1
        path: /stripe
        webhook: stripe
        service: shop
        secret-file: [/secrets/stripe/signing-secret, /secrets/old.stripe/signing-secret]
