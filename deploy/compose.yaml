# One router and three nodes on one machine, in containers:
#   docker compose -f deploy/compose.yaml up --build --wait
#   docker compose -f deploy/compose.yaml exec router ringkeep status
# Clients on the host use ringkeep://127.0.0.1:7400 (mode routed); RINGKEEP_PORT=7500 takes another port. Inside, processes reach each
# other by the names of this file's network, n1:7401, which mean nothing outside. Mode direct needs addresses that clients can reach:
# publish a port per node and tell it with --advertise-client.
#
# `--profile monitoring`, before `up`, also starts Prometheus and Grafana (docs/operate/monitoring.md).
# `--profile gateway` also serves the HTTP API and the console at http://127.0.0.1:7480; RINGKEEP_HTTP_PORT=7580 takes another port.
#
# --insecure: connections are not encrypted and nobody is authenticated. Here they stay on the private network of this
# file; only the ports of the router and the gateway are published, to this machine alone. Use it on a network that you trust, or not at all.

name: ringkeep

x-process: &process
  image: ringkeep
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  # A node drains for up to 5 s, and closing its files may take 2 s more.
  stop_grace_period: 10s
  networks: [ring]

services:
  router:
    <<: *process
    command:
      - router
      - --data=/var/lib/ringkeep/router
      - --listen=0.0.0.0:7400
      - --http-listen=0.0.0.0:9400
      - --advertise-client=127.0.0.1:${RINGKEEP_PORT:-7400}
      - --initial-nodes=3
      - --replication-factor=3
      - --insecure
    ports: ["127.0.0.1:${RINGKEEP_PORT:-7400}:7400"]
    volumes: ["router:/var/lib/ringkeep"]

  n1:
    <<: *process
    command:
      - node
      - --id=n1
      - --data=/var/lib/ringkeep/node
      - --listen=0.0.0.0:7401
      - --advertise=n1:7401
      - --http-listen=0.0.0.0:9400
      - --router=router:7400
      - --insecure
    volumes: ["n1:/var/lib/ringkeep"]

  n2:
    <<: *process
    command:
      - node
      - --id=n2
      - --data=/var/lib/ringkeep/node
      - --listen=0.0.0.0:7401
      - --advertise=n2:7401
      - --http-listen=0.0.0.0:9400
      - --router=router:7400
      - --insecure
    volumes: ["n2:/var/lib/ringkeep"]

  n3:
    <<: *process
    command:
      - node
      - --id=n3
      - --data=/var/lib/ringkeep/node
      - --listen=0.0.0.0:7401
      - --advertise=n3:7401
      - --http-listen=0.0.0.0:9400
      - --router=router:7400
      - --insecure
    volumes: ["n3:/var/lib/ringkeep"]

  gateway:
    <<: *process
    profiles: [gateway]
    command:
      - gateway
      - --url=ringkeep://router:7400
      - --listen=0.0.0.0:7480
      - --insecure
    ports: ["127.0.0.1:${RINGKEEP_HTTP_PORT:-7480}:7480"]
    healthcheck:
      test: [CMD, node, /opt/ringkeep/deploy/healthcheck.mjs, "http://127.0.0.1:7480/healthz"]

  prometheus:
    profiles: [monitoring]
    extends: { file: ./monitoring/services.yaml, service: prometheus }
    volumes: ["./monitoring/targets/one-router.yaml:/etc/prometheus/targets.yaml:ro"]

  grafana:
    profiles: [monitoring]
    extends: { file: ./monitoring/services.yaml, service: grafana }

networks:
  ring:

volumes:
  router:
  n1:
  n2:
  n3:
  prometheus:
