# Runs three nodes and a gateway on one machine. README.md in this folder is the guide.
name: diststore

x-confined: &confined
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "5" }

x-container: &container
  <<: *confined
  image: ${DISTSTORE_IMAGE:-diststore:0.6.0}
  # The service "secrets" builds the image.
  pull_policy: never

x-monitoring: &monitoring
  <<: *confined
  profiles: [monitoring]
  restart: unless-stopped

x-cluster: &cluster
  Diststore__Cluster__Id: compose
  Diststore__Cluster__Join: ${DISTSTORE_NETWORK:-172.30.74}.11,${DISTSTORE_NETWORK:-172.30.74}.12,${DISTSTORE_NETWORK:-172.30.74}.13
  Diststore__Security__RequireTokens: "true"

x-silo-settings: &silo-settings
  <<: *cluster
  Diststore__Data__Path: /data
  Diststore__Security__ClusterKeyFile: /cluster-key/key
  Diststore__Security__TokensFile: /cluster-key/tokens

x-silo: &silo
  <<: *container
  restart: unless-stopped
  # A stopping node hands over its roles first, which takes up to 30 s.
  stop_grace_period: 40s
  depends_on:
    secrets: { condition: service_completed_successfully }

services:
  secrets:
    <<: *container
    build:
      context: ..
      dockerfile: docker/Dockerfile
      # Package restore needs the host's network.
      network: host
      args: [SDK_IMAGE, RUNTIME_IMAGE]
    command: [make-secrets]
    healthcheck: { disable: true }
    network_mode: none
    volumes: [secrets:/secrets, cluster-key:/cluster-key, monitoring-secrets:/monitoring-secrets]

  silo-1:
    <<: *silo
    environment:
      <<: *silo-settings
      Diststore__Node__Name: silo-1
      Diststore__Node__Address: &silo-1 ${DISTSTORE_NETWORK:-172.30.74}.11
    networks:
      default: { ipv4_address: *silo-1 }
    volumes: [silo-1-data:/data, cluster-key:/cluster-key:ro]

  silo-2:
    <<: *silo
    environment:
      <<: *silo-settings
      Diststore__Node__Name: silo-2
      Diststore__Node__Address: &silo-2 ${DISTSTORE_NETWORK:-172.30.74}.12
    networks:
      default: { ipv4_address: *silo-2 }
    volumes: [silo-2-data:/data, cluster-key:/cluster-key:ro]

  silo-3:
    <<: *silo
    environment:
      <<: *silo-settings
      Diststore__Node__Name: silo-3
      Diststore__Node__Address: &silo-3 ${DISTSTORE_NETWORK:-172.30.74}.13
    networks:
      default: { ipv4_address: *silo-3 }
    volumes: [silo-3-data:/data, cluster-key:/cluster-key:ro]

  # Serves all clients. So their address survives the loss of any node, and both connections of a Celery worker reach
  # one process.
  gateway:
    <<: *container
    command: [diststore-gateway]
    restart: unless-stopped
    environment:
      <<: *cluster
      Diststore__Node__Name: gateway
      Diststore__Node__Address: &gateway ${DISTSTORE_NETWORK:-172.30.74}.20
      Diststore__Redis__Port: 6379
      Diststore__Redis__AnnouncedAddress: 127.0.0.1:${DISTSTORE_REDIS_PORT:-6379}
      Diststore__Security__ClusterKeyFile: /secrets/gateway-key
    networks:
      default: { ipv4_address: *gateway }
    ports:
      - 127.0.0.1:${DISTSTORE_HTTP_PORT:-8080}:8080
      - 127.0.0.1:${DISTSTORE_REDIS_PORT:-6379}:6379
    volumes: [secrets:/secrets:ro]
    healthcheck:
      test: [CMD, healthy, "8080", "8443"]
    depends_on:
      silo-1: { condition: service_healthy }
      silo-2: { condition: service_healthy }
      silo-3: { condition: service_healthy }

  # The command line, for "docker compose run". In the host's network it reaches a Redis that listens on loopback only.
  diststore:
    <<: *container
    profiles: [tools]
    entrypoint: [diststore]
    environment:
      DISTSTORE_URL: http://gateway:8080
      DISTSTORE_TOKEN_FILE: /secrets/token
    network_mode: host
    extra_hosts: ["gateway:${DISTSTORE_NETWORK:-172.30.74}.20"]
    volumes: [secrets:/secrets:ro]
    healthcheck: { disable: true }
    # Otherwise Docker would also write a backup on standard output to its log.
    logging: { driver: none }

  prometheus:
    <<: *monitoring
    image: prom/prometheus:v3.16.0
    command: [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.path=/prometheus, --storage.tsdb.retention.size=2GB]
    ports: ["127.0.0.1:${DISTSTORE_PROMETHEUS_PORT:-9090}:9090"]
    volumes:
      - ./monitoring/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ../observability/prometheus/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - monitoring-secrets:/secrets:ro
      - prometheus-data:/prometheus
    depends_on:
      gateway: { condition: service_healthy }

  grafana:
    <<: *monitoring
    image: grafana/grafana:12.1.1
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /dashboards/diststore.json
    ports: ["127.0.0.1:${DISTSTORE_GRAFANA_PORT:-3000}:3000"]
    volumes:
      - ./monitoring/datasources.yaml:/etc/grafana/provisioning/datasources/diststore.yaml:ro
      - ../observability/grafana:/dashboards:ro
      - grafana-data:/var/lib/grafana

networks:
  default:
    ipam:
      config:
        - subnet: ${DISTSTORE_NETWORK:-172.30.74}.0/24
          # Other containers that join get these addresses, and so never that of a stopped node.
          ip_range: ${DISTSTORE_NETWORK:-172.30.74}.128/25

volumes:
  secrets:
  cluster-key:
  silo-1-data:
  silo-2-data:
  silo-3-data:
  monitoring-secrets:
  prometheus-data:
  grafana-data:
