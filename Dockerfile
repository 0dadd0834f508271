# The broker, its command line and the SQL engine, with a small shell for health checks.
# See docs/operating/containers.md.
#
#   docker build --tag klamm .

# Both stages have the same release of Debian, since the binaries link to its C library.
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --locked --release --bin klamm \
    && cargo build --locked --release --package klamm-sql \
    && install -D --strip -t out/usr/local/bin target/release/klamm target/release/klamm-sql \
    && packaging/licenses.py "$(rustc --print host-tuple)" klamm klamm-sql >THIRD-PARTY-LICENSES \
    && install -D -m 644 -t out/usr/share/doc/klamm LICENSE THIRD-PARTY-LICENSES \
    && install -D -m 644 packaging/container.toml out/etc/klamm/klamm.toml \
    && mkdir volume \
    && install -d -m 700 kafka/data bitnami/kafka/data \
    && rm -r target
RUN packaging/container-shell.sh out

FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /src/out/ /
# A new volume gets the owner of this directory.
COPY --from=build --chown=65532:65532 /src/volume/ /var/lib/klamm/
# Likewise where Compose files for Kafka's images mount theirs.
COPY --from=build --chown=65532:65532 /src/kafka/ /var/lib/kafka/
COPY --from=build --chown=65532:65532 /src/bitnami/ /bitnami/
COPY --from=build --chown=65532:65532 /src/volume/ /kafka/
COPY --from=build --chown=65532:65532 /src/volume/ /tmp/kraft-combined-logs/
COPY --from=build --chown=65532:65532 /src/volume/ /tmp/kafka-logs/
# A number, so that Kubernetes can tell that it isn't root.
USER 65532:65532
# A relative data_dir, such as the default, is on the volume.
WORKDIR /var/lib/klamm
VOLUME ["/var/lib/klamm"]
# Kafka's protocol, Klamm's protocol, HTTP.
EXPOSE 9092 7070 8081
HEALTHCHECK --interval=5s --timeout=5s --start-period=2m \
    CMD ["klamm", "health", "--config", "/etc/klamm/klamm.toml"]
# Read the variables of Kafka's images, unless another config is mounted.
ENV KLAMM_KAFKA_ENV=true
# The settings are in a file and not in ENV, which would override a config that is mounted in its place.
ENTRYPOINT ["klamm"]
CMD ["server", "--config", "/etc/klamm/klamm.toml"]
