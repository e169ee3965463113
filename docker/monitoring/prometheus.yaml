# For the profile "monitoring" of compose.yaml.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: diststore
    authorization:
      credentials_file: /secrets/token
    static_configs:
      - targets: ["silo-1:8181", "silo-2:8181", "silo-3:8181", "gateway:8080"]
        labels:
          cluster: compose

  - job_name: diststore-queues
    metrics_path: /v1/queues/metrics
    authorization:
      credentials_file: /secrets/token
    static_configs:
      - targets: ["gateway:8080"]
        labels:
          cluster: compose
