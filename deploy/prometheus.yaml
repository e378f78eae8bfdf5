rule_files: [alerts.yaml, gateway-alerts.yaml]

scrape_configs:
  - job_name: hapax
    scrape_interval: 5s
    static_configs:
      - targets: ["hapax:9121"]
  - job_name: hapax-gateway
    scrape_interval: 5s
    static_configs:
      - targets: ["gateway:9090"]
