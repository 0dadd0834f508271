# Three nodes on one host without authentication, for development. See docs/operating/containers.md.
#
#   Node N, from 1 to 3   from other services   from the host
#   Kafka's clients       klamm-N:9092          127.0.0.1:909N
#   Klamm's clients       klamm-N:7070          127.0.0.1:707N
#   HTTP                  klamm-N:8081          127.0.0.1:808N
name: klamm-cluster

x-node: &node
  # From `docker build --tag klamm .`
  image: klamm
  pull_policy: never
  healthcheck:
    test: [CMD, klamm, health, --config, /etc/klamm/klamm.toml]
    interval: 2s
    timeout: 5s
    start_period: 2m
  # Time to hand over partitions, for clients to get their answers and for logs to be closed.
  stop_grace_period: 90s
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]

# These add to the image's config, packaging/container.toml.
x-environment: &environment
  KLAMM__CLUSTER__NODES: 1@klamm-1:7170,2@klamm-2:7170,3@klamm-3:7170
  KLAMM__CLUSTER__VOTERS: 1,2,3
  KLAMM__CLUSTER__SECRET: ${KLAMM_CLUSTER_SECRET:?set it in .env beside this file, to the output of openssl rand -base64 32}
  KLAMM__TOPICS__DEFAULT_REPLICATION_FACTOR: 3
  KLAMM__TOPICS__MIN_INSYNC_REPLICAS: 2
  KLAMM__LISTENERS__PEER__BIND: 0.0.0.0:7170
  # Clients on the host need other addresses, and so listeners of their own.
  KLAMM__LISTENERS__HOST_KAFKA__PROTOCOL: kafka
  KLAMM__LISTENERS__HOST_KAFKA__BIND: 0.0.0.0:19092
  KLAMM__LISTENERS__HOST_KAFKA__AUTHENTICATION: none
  KLAMM__LISTENERS__HOST_NATIVE__PROTOCOL: native
  KLAMM__LISTENERS__HOST_NATIVE__BIND: 0.0.0.0:17070
  KLAMM__LISTENERS__HOST_NATIVE__AUTHENTICATION: none

services:
  klamm-1:
    <<: *node
    environment:
      <<: *environment
      KLAMM__NODE__ID: 1
      KLAMM__LISTENERS__KAFKA__ADVERTISED: klamm-1:9092
      KLAMM__LISTENERS__NATIVE__ADVERTISED: klamm-1:7070
      KLAMM__LISTENERS__HOST_KAFKA__ADVERTISED: 127.0.0.1:9091
      KLAMM__LISTENERS__HOST_NATIVE__ADVERTISED: 127.0.0.1:7071
    ports:
      - 127.0.0.1:9091:19092
      - 127.0.0.1:7071:17070
      - 127.0.0.1:8081:8081
    volumes:
      - data-1:/var/lib/klamm

  klamm-2:
    <<: *node
    environment:
      <<: *environment
      KLAMM__NODE__ID: 2
      KLAMM__LISTENERS__KAFKA__ADVERTISED: klamm-2:9092
      KLAMM__LISTENERS__NATIVE__ADVERTISED: klamm-2:7070
      KLAMM__LISTENERS__HOST_KAFKA__ADVERTISED: 127.0.0.1:9092
      KLAMM__LISTENERS__HOST_NATIVE__ADVERTISED: 127.0.0.1:7072
    ports:
      - 127.0.0.1:9092:19092
      - 127.0.0.1:7072:17070
      - 127.0.0.1:8082:8081
    volumes:
      - data-2:/var/lib/klamm

  klamm-3:
    <<: *node
    environment:
      <<: *environment
      KLAMM__NODE__ID: 3
      KLAMM__LISTENERS__KAFKA__ADVERTISED: klamm-3:9092
      KLAMM__LISTENERS__NATIVE__ADVERTISED: klamm-3:7070
      KLAMM__LISTENERS__HOST_KAFKA__ADVERTISED: 127.0.0.1:9093
      KLAMM__LISTENERS__HOST_NATIVE__ADVERTISED: 127.0.0.1:7073
    ports:
      - 127.0.0.1:9093:19092
      - 127.0.0.1:7073:17070
      - 127.0.0.1:8083:8081
    volumes:
      - data-3:/var/lib/klamm

volumes:
  data-1:
  data-2:
  data-3:
