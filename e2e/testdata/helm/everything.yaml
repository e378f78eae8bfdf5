# The values that v0.4 lacked.
serviceAccount: {create: true, annotations: {example.com/role: hapax}, mountToken: true}
server: &pod
  podLabels: {team: payments}
  priorityClassName: system-cluster-critical
  env: [{name: GOGC, value: "50"}]
  volumes: [{name: logs, emptyDir: {}}]
  volumeMounts: [{name: logs, mountPath: /logs}]
  sidecars:
    - name: proxy
      image: proxy
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
gateway:
  <<: *pod
  enabled: true
  autoscaled: true
  config:
    service: shop
    stop-timeout: 1m30s
    max-buffer-memory: 100000000
    routes:
      - {upstream: "http://127.0.0.1:1", scope: authorization, new-keys: off, optional: yes}
      - {upstream: "http://127.0.0.1:1", path: /github, webhook: github, secret-file: /secrets/github/signing-secret, service: shop, inbox: on, rate: off}
  secrets: [github]
backup:
  enabled: true
  keepDaily: 7
  keepWeekly: 4
  mirror: {remote: "offsite:hapax-backups", secret: rclone}
  resources: {limits: {memory: 1Gi}}
  podLabels: {team: payments}
