store: own
gateway:
  enabled: true
  secrets: [stripe]
  storage: {size: 50Gi, className: fast}
  config:
    max-connections: 1000000 # Helm reads numbers as floats
    routes:
      - {upstream: "http://127.0.0.1:1", webhook: stripe, secret-file: /secrets/stripe/signing-secret, inbox: true}
