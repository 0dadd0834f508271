#!/usr/bin/env bash
# Runs a distributed worker of Kafka Connect, in the version of tests/kafka/pom.xml, with its REST API on loopback.
#
#   java-worker.sh DIRECTORY BOOTSTRAP ADDRESS
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/apache.sh
. tests/kafka/apache.sh

bring_kafka
cat >"$1/worker.properties" <<SETTINGS
bootstrap.servers=$2
listeners=http://$3
group.id=java-workers
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
plugin.discovery=service_load
$(for kind in config offset status; do
    printf '%s\n' "$kind.storage.topic=java-$kind" "$kind.storage.replication.factor=1"
done)
offset.storage.partitions=1
status.storage.partitions=1
SETTINGS
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$kafka_lib/*" \
    org.apache.kafka.connect.cli.ConnectDistributed "$1/worker.properties"
