# An example: three nodes and a gateway. Start it with: prometheus --config.file=prometheus.yaml
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: diststore # alerts.yaml and the dashboard use this name
    static_configs:
      - targets: ["10.0.0.11:8181", "10.0.0.12:8181", "10.0.0.13:8181", "10.0.0.20:8080"]
        labels:
          cluster: main

    # If the cluster has access tokens: one with the role read.
    # authorization:
    #   credentials_file: /etc/prometheus/diststore-token

    # If it serves HTTPS: the targets then have the ports 8444 (nodes) and 8443 (gateways).
    # scheme: https
    # tls_config:
    #   ca_file: /etc/prometheus/diststore-ca.pem
    #   cert_file: /etc/prometheus/client.pem # only if the servers have an Https:ClientCaFile
    #   key_file: /etc/prometheus/client-key.pem

  # The longest queues. Each node and gateway reports the same ones, so two targets are enough. Give this job the same
  # access token and TLS settings as the first one.
  - job_name: diststore-queues
    metrics_path: /v1/queues/metrics
    static_configs:
      - targets: ["10.0.0.11:8181", "10.0.0.12:8181"]
        labels:
          cluster: main

# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["10.0.0.30:9093"]
