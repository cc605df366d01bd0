# A cluster of three nodes. Clients on this machine use any of the ports 7400, 7410 and 7420. Start it with `make docker-run`, or:
#
#   export TORC_PASSWORD=... TORC_CLUSTER_SECRET=...     (16 bytes or more)
#   docker compose -f deploy/compose.yaml up --build --detach
#   docker compose -f deploy/compose.yaml exec n1 torc status
#
# The status page is at https://localhost:7402/ (also 7412 and 7422). Accept its
# self-signed certificate, and log in as "default" with TORC_PASSWORD.
#
# This cluster does not survive the loss of its machine. In production, give each node its own.
# Clients in Cluster or Sentinel mode are told the containers' IP addresses, so run them in this network.
x-node: &node
  image: torc
  pull_policy: never # n1 builds it
  mem_limit: 1g # a node sizes its tables and caches by this
  restart: unless-stopped
  stop_grace_period: 60s
  ulimits:
    nofile: 65536
  # To a container the host is another machine, so the status page needs HTTPS. A node without a certificate makes one,
  # unless it has a `command`, whose flags may name one.
  entrypoint:
    - sh
    - -ec
    - |
      if [ $$# -eq 0 ] && [ -z "$${TORC_TLS_CERT_FILE+set}" ] && ! grep -Eqs '^[^;#]*(tls.cert.file|include)' /etc/torc/torc.conf; then
        export TORC_TLS_CERT_FILE=/var/lib/torc/status-page.pem
        openssl x509 -in "$$TORC_TLS_CERT_FILE" -checkend 0 > /dev/null 2>&1 ||
          openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=localhost \
            -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout "$$TORC_TLS_CERT_FILE" -out "$$TORC_TLS_CERT_FILE" ||
          unset TORC_TLS_CERT_FILE
      fi
      exec torcd --config /etc/torc/torc.conf "$$@"
    - torcd

x-environment: &environment
  TORC_PASSWORD: ${TORC_PASSWORD:?set a password for clients}
  TORC_CLUSTER_SECRET: ${TORC_CLUSTER_SECRET:?set a secret of 16 bytes or more for the nodes}
  TORC_EXPECT: "3"
  TORC_JOIN: n1:7401,n2:7401,n3:7401
  TORC_FSYNC: always

services:
  n1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7402:7402"]
    volumes: ["n1:/var/lib/torc"]
    environment: {<<: *environment, TORC_NODE_ID: n1, TORC_ADVERTISE_HOST: n1, TORC_ZONE: a}
  n2:
    <<: *node
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7412:7402"]
    volumes: ["n2:/var/lib/torc"]
    environment: {<<: *environment, TORC_NODE_ID: n2, TORC_ADVERTISE_HOST: n2, TORC_ZONE: b}
  n3:
    <<: *node
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7422:7402"]
    volumes: ["n3:/var/lib/torc"]
    environment: {<<: *environment, TORC_NODE_ID: n3, TORC_ADVERTISE_HOST: n3, TORC_ZONE: c}

volumes:
  n1:
  n2:
  n3:
