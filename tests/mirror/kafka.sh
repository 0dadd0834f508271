#!/usr/bin/env bash
# kafka.sh start DIRECTORY PLAIN SASL SSL CONTROLLER: becomes a node of Apache Kafka with ACLs and these four addresses.
#   The directory has ca.crt, node.crt and node.key. It gets ca.jks for clients. The user mirror has the password secret.
# kafka.sh java FILE: runs a Java source file with Kafka's classes.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/kafka/apache.sh

bring_kafka
java=(java -Xmx512M -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$kafka_lib/*")
[ "$1" != java ] || exec "${java[@]}" "$2"

directory=$2
cat "$directory/node.key" "$directory/node.crt" >"$directory/node.pem"
keytool -importcert -noprompt -file "$directory/ca.crt" -keystore "$directory/ca.jks" -storetype JKS -storepass changeit
modules=org.apache.kafka.common.security
cat >"$directory/server.properties" <<P
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@$6
listeners=PLAINTEXT://$3,SASL_SSL://$4,SSL://$5,CONTROLLER://$6
advertised.listeners=PLAINTEXT://$3,SASL_SSL://$4,SSL://$5
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
log.dirs=$directory/data
log.cleaner.backoff.ms=100
log.cleaner.dedupe.buffer.size=4194304
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
ssl.keystore.type=PEM
ssl.keystore.location=$directory/node.pem
ssl.truststore.type=PEM
ssl.truststore.location=$directory/ca.crt
listener.name.ssl.ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^CN=(.*)$/\$1/
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
connections.max.reauth.ms=3000
listener.name.sasl_ssl.plain.sasl.jaas.config=$modules.plain.PlainLoginModule required user_mirror="secret";
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=$modules.scram.ScramLoginModule required;
P
"${java[@]}" kafka.tools.StorageTool format -t MkU3OEVBNTcwNTJENDM2Qk -c "$directory/server.properties" \
    --add-scram 'SCRAM-SHA-512=[name=mirror,password=secret]' >&2
exec "${java[@]}" kafka.Kafka "$directory/server.properties"
