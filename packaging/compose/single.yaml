# One node without authentication, for development. See docs/operating/containers.md.
#
#                      from other services   from the host
#   Kafka's clients    klamm:9092            127.0.0.1:9092
#   Klamm's clients    klamm:7070            127.0.0.1:7070
#   HTTP               klamm:8081            127.0.0.1:8081
name: klamm

services:
  klamm:
    # From `docker build --tag klamm .`
    image: klamm
    pull_policy: never
    # These add to the image's config, packaging/container.toml.
    environment:
      KLAMM__LISTENERS__KAFKA__ADVERTISED: klamm:9092
      KLAMM__LISTENERS__NATIVE__ADVERTISED: klamm:7070
      # Clients on the host need other addresses, and so listeners of their own.
      KLAMM__LISTENERS__HOST_KAFKA__PROTOCOL: kafka
      KLAMM__LISTENERS__HOST_KAFKA__BIND: 0.0.0.0:19092
      KLAMM__LISTENERS__HOST_KAFKA__ADVERTISED: 127.0.0.1:9092
      KLAMM__LISTENERS__HOST_KAFKA__AUTHENTICATION: none
      KLAMM__LISTENERS__HOST_NATIVE__PROTOCOL: native
      KLAMM__LISTENERS__HOST_NATIVE__BIND: 0.0.0.0:17070
      KLAMM__LISTENERS__HOST_NATIVE__ADVERTISED: 127.0.0.1:7070
      KLAMM__LISTENERS__HOST_NATIVE__AUTHENTICATION: none
    ports:
      - 127.0.0.1:9092:19092
      - 127.0.0.1:7070:17070
      - 127.0.0.1:8081:8081
    volumes:
      - data:/var/lib/klamm
    healthcheck:
      test: [CMD, klamm, health, --config, /etc/klamm/klamm.toml]
      interval: 2s
      timeout: 5s
      start_period: 2m
    # Time for clients to get their answers and for logs to be closed.
    stop_grace_period: 90s
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]

volumes:
  data:
