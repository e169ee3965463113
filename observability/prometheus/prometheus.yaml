# An example: three nodes and a gateway, all with TLS. Start it with: prometheus --config.file=prometheus.yaml
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: diststore # alerts.yaml and the dashboard use this name
    static_configs:
      - targets: ["10.0.0.11:8444", "10.0.0.12:8444", "10.0.0.13:8444", "10.0.0.31:8443"]
        labels:
          cluster: main

    # An access token with the role metrics.
    authorization: &token
      credentials_file: /etc/prometheus/diststore-token

    # Without TLS, remove scheme and tls_config from both jobs, and use the ports 8181 (nodes) and 8080 (gateways).
    scheme: https
    tls_config: &tls
      ca_file: /etc/prometheus/diststore-ca.pem # a copy of /etc/diststore/ca.pem
      # cert_file: /etc/prometheus/client.pem # only if the servers have an Https:ClientCaFile
      # key_file: /etc/prometheus/client-key.pem

  # The longest queues. Each node and gateway reports the same ones, so two targets are enough.
  - job_name: diststore-queues
    metrics_path: /v1/queues/metrics
    authorization: *token
    scheme: https
    tls_config: *tls
    static_configs:
      - targets: ["10.0.0.11:8444", "10.0.0.12:8444"]
        labels:
          cluster: main

# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["10.0.0.30:9093"]
