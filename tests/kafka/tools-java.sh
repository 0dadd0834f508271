# The checks of Apache Kafka's own tools. It is sourced by tools.sh. Those of groups are in tools-groups.sh.

# A tool is short-lived: what costs time is the start of its JVM. An archive of the classes that some of
# them load halves it. The client's warnings go to stderr.
java_options=(-Xmx256M -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xlog:disable -Xlog:all=error:stderr
    -Dorg.slf4j.simpleLogger.defaultLogLevel=warn)
class_archive=$kafka_lib/tools.jsa

tool() {
    timeout "$check_seconds_max" java "${java_options[@]}" -XX:SharedArchiveFile="$class_archive" \
        -cp "$kafka_lib/*" "$@"
}

# at CLASS [OPTION…]: a tool of org.apache.kafka.tools, at the broker.
at() {
    local class=$1
    shift
    tool "org.apache.kafka.tools.$class" --bootstrap-server "$klamm_kafka" "$@"
}

configs() {
    tool kafka.admin.ConfigCommand --bootstrap-server "$klamm_kafka" "$@"
}

# consume TOPIC PARTITION OFFSET MESSAGES [OPTION…]
consume() {
    local topic=$1 partition=$2 offset=$3 messages=$4
    shift 4
    at consumer.ConsoleConsumer --topic "$topic" --partition "$partition" --offset "$offset" \
        --max-messages "$messages" --timeout-ms 20000 "$@"
}

offsets() {
    at GetOffsetShell --topic-partitions "$1" --time "$2"
}

check_kafkas_tools() {
    local codec
    [ "$class_archive" -nt "$kafka_lib/.complete" ] || archive_classes
    java_check TopicCommand 'creates a topic with partitions and configs, lists and describes it' topic_create
    java_check TopicCommand 'adds partitions' topic_alter
    java_check TopicCommand 'deletes a topic, which is unknown afterwards' topic_delete
    java_check TopicCommand "shows Kafka's errors: the topic exists, too many replicas, an invalid config" topic_refused
    java_check ConfigCommand "describes a topic's configs, and adds, changes and deletes them" config_topic
    java_check ConfigCommand "describes a broker's configs" config_broker
    java_check ConfigCommand "changes the defaults of topics, a group's session timeout and a log level" config_dynamic
    java_check ConfigCommand 'shows the errors for unknown configs and invalid values' config_refused
    for codec in $codecs; do
        java_check ConsoleProducer "writes with codec $codec: Klamm stores this codec and reads the same bytes" \
            console_produce "$codec"
    done
    for codec in $codecs; do
        java_check ConsoleConsumer "reads the same bytes that Klamm wrote with codec $codec" console_consume "$codec"
    done
    java_check ConsoleProducer 'writes keys, headers and null values that Klamm reads; acks 0 and 1' console_keys
    java_check ConsoleConsumer 'shows keys, headers, null values, offsets and timestamps of records that Klamm or Kafka wrote' console_shows
    java_check ConsoleConsumer 'reads from an offset, from the end, and with read_committed' console_offsets
    java_check GetOffsetShell 'finds the latest and earliest offsets, and those for max-timestamp and a time' offset_shell
    java_check DeleteRecordsCommand 'deletes records up to an offset, and all records' delete_records
    java_check ProducerPerformance 'writes with the idempotent producer and with acks 1 and 0; the topic has all records' producer_performance
    java_check VerifiableProducer 'each record is acknowledged with its offset' verifiable_producer
    java_check EndToEndLatency 'receives each record before it sends the next one, and commits at the end' end_to_end
    java_check ConsoleConsumer 'in a group: reads all records, commits, and continues at the committed offsets' console_group
    java_check ConsoleConsumer "shows a group's records in __consumer_offsets with its formatters" group_records
    java_check ConsumerGroupCommand 'lists, describes, resets, and deletes offsets and groups' consumer_groups
    java_check VerifiableConsumer 'in a group: is assigned all partitions, consumes and commits' verifiable_consumer
    java_check ConsoleConsumer 'in a group in the consumer protocol (KIP-848): reads all records, commits, and continues at the committed offsets' console_consumers
    java_check ConsumerGroupCommand 'describes a running group in the consumer protocol: members, assignments, state' describe_consumers
    with_newest_kafka java_check BrokerApiVersionsCommand 'shows the APIs of docs/reference/kafka.md, with a usable version of each' api_versions
    java_check LogDirsCommand "shows the size of each partition" log_dirs
    java_check ReassignPartitionsCommand "accepts the broker's log directory in a plan, and reports an error for another one" replica_log_dirs
    with_newest_kafka java_check FeatureCommand 'describes the features, with transaction.version 2, accepts their present levels, and reports errors for others' features
    java_check MetadataQuorumCommand "reports that a voter with another directory ID can't be removed" unknown_voter
    java_check AclCommand 'reports that there is no authorizer' acls
    java_check ConfigCommand 'sets, describes and deletes quotas of users, clients and addresses, and their defaults' quotas
    java_check ClusterTool 'shows the cluster id and the endpoints' cluster_tool
    java_check DumpLogSegments "reads the files of Klamm's log" dump_segments
}

# Without the archive everything works too, but slower; so does a JVM that can't use it.
archive_classes() {
    local classes=$work/classes
    seq 10 | logging_classes "$classes.1" org.apache.kafka.tools.ConsoleProducer --topic java-archive
    logging_classes "$classes.2" org.apache.kafka.tools.consumer.ConsoleConsumer --topic java-archive \
        --partition 0 --offset earliest --max-messages 10
    logging_classes "$classes.3" kafka.admin.ConfigCommand --describe --topic java-archive
    logging_classes "$classes.4" org.apache.kafka.tools.TopicCommand --delete --topic java-archive
    awk '!seen[$0]++' "$classes".[1-4] >"$classes"
    # Another checkout may use the cache at the same time, and must not see half an archive.
    timeout "$check_seconds_max" java -Xshare:dump -XX:+UseSerialGC -XX:SharedClassListFile="$classes" \
        -XX:SharedArchiveFile="$class_archive.$$" -Xlog:disable -cp "$kafka_lib/*" >"$classes.log" 2>&1 &&
        mv -f "$class_archive.$$" "$class_archive" || true
}

# logging_classes FILE CLASS OPTION…: runs a tool, and lists in the file what it loads.
logging_classes() {
    local file=$1 class=$2
    shift 2
    timeout "$check_seconds_max" java "${java_options[@]}" -XX:DumpLoadedClassList="$file" -cp "$kafka_lib/*" \
        "$class" --bootstrap-server "$klamm_kafka" "$@" >"$file.log" 2>&1 || cat "$file.log"
}

java_check() {
    local client=$1
    shift
    check "$client" "$kafka_version" "$@"
}

topic_create() {
    at TopicCommand --create --topic java --partitions 2 --replication-factor 1 \
        --config retention.ms=3600000 --config max.message.bytes=200000 | says '^Created topic java\.$'
    at TopicCommand --list | says '^java$'
    at TopicCommand --describe --topic java >"$work/described"
    says 'PartitionCount: 2.*ReplicationFactor: 1.*Configs: (max.message.bytes=200000,retention.ms=3600000|retention.ms=3600000,max.message.bytes=200000)$' \
        'Partition: 0.*Leader: 1.*Replicas: 1.*Isr: 1' 'Partition: 1.*Leader: 1.*Replicas: 1.*Isr: 1' \
        <"$work/described"
    equal "$(grep -c 'Leader: 1' "$work/described")" 2
    # A default of the broker, for a topic that doesn't say how many.
    at TopicCommand --create --topic java-default | says '^Created topic java-default\.$'
    at TopicCommand --create --if-not-exists --topic java-default
    "$klamm" topic list | says '^java ' '^java-default '
}

topic_alter() {
    at TopicCommand --create --topic java-alter --partitions 2
    at TopicCommand --alter --topic java-alter --partitions 4
    at TopicCommand --describe --topic java-alter | says 'PartitionCount: 4' 'Partition: 3.*Leader: 1'
    fails at TopicCommand --alter --topic java-alter --partitions 3 | says 'InvalidPartitionsException'
}

topic_delete() {
    at TopicCommand --create --topic java-delete
    at TopicCommand --delete --topic java-delete
    equal "$(at TopicCommand --list | grep -c '^java-delete$')" 0
    fails at TopicCommand --describe --topic java-delete | says "Topic 'java-delete' does not exist as expected"
    fails at TopicCommand --delete --topic java-delete | says "Topic 'java-delete' does not exist as expected"
}

topic_refused() {
    at TopicCommand --create --topic java-refused
    fails at TopicCommand --create --topic java-refused | says "TopicExistsException: Topic 'java-refused' already exists"
    fails at TopicCommand --create --topic java-3 --replication-factor 3 | says 'InvalidReplicationFactorException'
    fails at TopicCommand --create --topic java-c --config retention.ms=soon | says 'InvalidConfigurationException|ConfigException'
    equal "$(at TopicCommand --list | grep -cE '^java-(3|c)$')" 0
}

config_topic() {
    at TopicCommand --create --topic java-configs --config retention.ms=3600000 --config segment.bytes=1048576
    configs --describe --topic java-configs | says 'retention.ms=3600000 sensitive=false synonyms=\{DYNAMIC_TOPIC_CONFIG:retention.ms=3600000, DEFAULT_CONFIG:log.retention.ms=604800000\}'
    configs --alter --topic java-configs --add-config segment.bytes=2097152,retention.bytes=1000000 \
        --delete-config retention.ms | says '^Completed updating config for topic java-configs\.$'
    configs --describe --topic java-configs >"$work/described"
    says '^ *segment.bytes=2097152 ' '^ *retention.bytes=1000000 ' <"$work/described"
    equal "$(grep -c 'sensitive=' "$work/described")" 2
    configs --describe --all --topic java-configs | says '^ *retention.ms=604800000 ' '^ *cleanup.policy=delete '
    "$klamm" topic describe java-configs | says 'segment.bytes *2097152' 'retention.bytes *1000000'
}

config_broker() {
    configs --describe --all --broker 1 | says '^All configs for broker 1 are:' \
        '^ *message.max.bytes=1048588 .*DEFAULT_CONFIG' '^ *log.retention.ms=604800000 ' '^ *min.insync.replicas=1 '
}

# With values that make no difference to other checks.
config_dynamic() {
    configs --alter --broker-defaults --add-config log.roll.ms=700000000
    configs --describe --broker-defaults | says 'DYNAMIC_DEFAULT_BROKER_CONFIG:log.roll.ms=700000000'
    "$klamm" config reset log.roll.ms
    configs --alter --group java-configured --add-config consumer.session.timeout.ms=50000
    configs --describe --group java-configured | says 'DYNAMIC_GROUP_CONFIG:consumer.session.timeout.ms=50000'
    configs --alter --broker-logger 1 --add-config sled=ERROR
    "$klamm" config log-level | says '^sled +ERROR'
}

config_refused() {
    at TopicCommand --create --topic java-c-refused
    fails configs --alter --topic java-c-refused --add-config no.such.config=1 | says 'InvalidConfigurationException|InvalidConfigException'
    fails configs --alter --topic java-c-refused --add-config retention.ms=-2 | says 'InvalidConfigurationException|InvalidConfigException'
    fails configs --alter --topic java-nowhere --add-config retention.ms=1 | says 'UnknownTopicOrPartitionException|does not exist'
    equal "$(configs --describe --topic java-c-refused | grep -c sensitive=)" 0
}

console_produce() {
    local topic=java-produce-$1
    "$klamm" topic create "$topic"
    at ConsoleProducer --topic "$topic" --compression-codec "$1" <"$work/lines"
    all_batches_are "$1" "$topic"
    "$klamm" consume "$topic" >"$work/read"
    cmp "$work/lines" "$work/read"
}

console_consume() {
    local topic=java-consume-$1
    "$klamm" topic create "$topic"
    "$klamm" produce "$topic" "$work/lines" --compression "$1"
    all_batches_are "$1" "$topic"
    consume "$topic" 0 earliest "$lines" >"$work/read"
    cmp "$work/lines" "$work/read"
}

console_keys() {
    "$klamm" topic create java-keys
    printf 'h:1,i:2\tk1\tv1\nh:1\tk2\tNULL\nh:1\tNULL\tv3\n' |
        at ConsoleProducer --topic java-keys --reader-property parse.key=true \
            --reader-property parse.headers=true --reader-property null.marker=NULL
    "$klamm" consume java-keys --output json | says '"key":"k1","value":"v1".*"h".*"1".*"i".*"2"' \
        '"key":"k2","value":null' '"key":null,"value":"v3"'
    "$klamm" topic create java-acks
    for acks in 0 1; do
        seq 100 | at ConsoleProducer --topic java-acks --request-required-acks $acks
    done
    # Nobody was told that the records of acks=0 are there; those of acks=1 came behind them.
    "$klamm" consume java-acks >"$work/read"
    cmp <(for _ in 1 2; do seq 100; done) "$work/read"
}

console_shows() {
    local time
    "$klamm" topic create java-shows
    printf 'k1=v1\n=v2\nv3\n' | "$klamm" produce java-shows --key-separator =
    printf 'h:1\tk4\tNULL\n' | at ConsoleProducer --topic java-shows --reader-property parse.key=true \
        --reader-property parse.headers=true --reader-property null.marker=NULL
    time=$("$klamm" consume java-shows --output json | sed -n '1s/.*"timestamp":\([0-9]*\).*/\1/p')
    consume java-shows 0 0 4 --formatter-property print.key=true --formatter-property print.offset=true \
        --formatter-property print.headers=true --formatter-property print.timestamp=true >"$work/read"
    # An empty key isn't a missing one.
    equal "$(sed 's/^CreateTime:[0-9]*\t//' "$work/read")" "$(printf '%s\n' \
        $'Offset:0\tNO_HEADERS\tk1\tv1' $'Offset:1\tNO_HEADERS\t\tv2' $'Offset:2\tNO_HEADERS\tnull\tv3' \
        $'Offset:3\th:1\tk4\tnull')"
    says "^CreateTime:$time"$'\tOffset:0' <"$work/read"
}

console_offsets() {
    "$klamm" topic create java-offsets --partitions 2
    # In batches, the codec of one of which has to be undone to begin within it.
    seq 1 50 | "$klamm" produce java-offsets --partition 1
    seq 51 100 | "$klamm" produce java-offsets --partition 1 --compression zstd
    equal "$(consume java-offsets 1 75 3 | xargs)" '76 77 78'
    equal "$(consume java-offsets 1 earliest 100 --isolation-level read_committed | xargs)" "$(seq 1 100 | xargs)"
    # Nothing comes at the end: it waits for as long as it is told.
    equal "$(consume java-offsets 1 latest 1 --timeout-ms 300 2>/dev/null | wc -c)" 0
}

offset_shell() {
    local time largest
    "$klamm" topic create java-times --partitions 3
    seq 1 10 | "$klamm" produce java-times --partition 1
    wait_until 5 $$ /dev/null later_than "$(now_ms)"
    seq 11 20 | "$klamm" produce java-times --partition 1
    "$klamm" consume java-times --output json >"$work/read"
    time=$(sed -n '11s/.*"timestamp":\([0-9]*\).*/\1/p' "$work/read")
    # The first record that has the largest time.
    largest=$(sed 's/.*"offset":\([0-9]*\),"timestamp":\([0-9]*\).*/\2 \1/' "$work/read" | sort -k1,1nr -k2,2n | sed -n '1s/.* //p')
    equal "$(offsets java-times latest | xargs)" 'java-times:0:0 java-times:1:20 java-times:2:0'
    equal "$(offsets java-times:1 earliest)" 'java-times:1:0'
    equal "$(offsets java-times:1 max-timestamp)" "java-times:1:$largest"
    equal "$(offsets java-times:1 "$time")" 'java-times:1:10'
    equal "$(offsets java-times:1 $((time + 3600000)))" ''
}

delete_records() {
    "$klamm" topic create java-delete-records --partitions 2
    seq 1 20 | "$klamm" produce java-delete-records --partition 0
    seq 1 20 | "$klamm" produce java-delete-records --partition 1
    cat >"$work/delete.json" <<'JSON'
{"version": 1, "partitions": [
    {"topic": "java-delete-records", "partition": 0, "offset": 15},
    {"topic": "java-delete-records", "partition": 1, "offset": -1}]}
JSON
    at DeleteRecordsCommand --offset-json-file "$work/delete.json" |
        says '^partition: java-delete-records-0.low_watermark: 15$' '^partition: java-delete-records-1.low_watermark: 20$'
    equal "$(offsets java-delete-records earliest | xargs)" 'java-delete-records:0:15 java-delete-records:1:20'
    equal "$("$klamm" consume java-delete-records | xargs)" '16 17 18 19 20'
    equal "$(consume java-delete-records 0 earliest 1)" 16
    sed -i 's/15/21/' "$work/delete.json"
    at DeleteRecordsCommand --offset-json-file "$work/delete.json" 2>&1 | says 'OffsetOutOfRangeException'
}

producer_performance() {
    local properties sent=0
    "$klamm" topic create java-performance --partitions 3
    for properties in 'acks=all compression.type=lz4' 'acks=1 enable.idempotence=false' 'acks=0 enable.idempotence=false linger.ms=0'; do
        # shellcheck disable=SC2086 # They are separate words.
        at ProducerPerformance --topic java-performance --num-records 20000 --record-size 100 --throughput -1 \
            --command-property $properties | says '^20000 records sent, .* 99th, '
        sent=$((sent + 20000))
    done
    equal "$(offsets java-performance latest | awk -F: '{ sum += $3 } END { print sum }')" $sent
}

verifiable_producer() {
    "$klamm" topic create java-verifiable
    at VerifiableProducer --topic java-verifiable --max-messages 100 --acks -1 >"$work/read"
    says '"name":"tool_data".*"sent":100,"acked":100' <"$work/read"
    equal "$(sed -n 's/.*"offset":\([0-9]*\).*/\1/p' "$work/read" | xargs)" "$(seq 0 99 | xargs)"
    equal "$("$klamm" consume java-verifiable | xargs)" "$(seq 0 99 | xargs)"
}

end_to_end() {
    "$klamm" topic create java-end-to-end
    at EndToEndLatency --topic java-end-to-end --num-records 200 --producer-acks all --record-size 100 |
        says '^Avg latency: [0-9.]* ms' '^Percentiles: 50th = '
    equal "$(end_offset java-end-to-end)" 200
}

api_versions() {
    at BrokerApiVersionsCommand >"$work/described"
    says "^$klamm_kafka \(id: 1 rack: null isFenced: false\)" '^.Produce\(0\): 0 to 13 \[usable: 13\]' <"$work/described"
    # A key and its versions, as the document has them. Produce is advertised from 0.
    sed -n 's/^| \([A-Za-z]*\) | \([0-9]*\) | \([0-9]* to [0-9]*\) | .*/\1(\2): \3/p' docs/reference/kafka.md |
        sed 's/^Produce(0): 3 /Produce(0): 0 /' >"$work/expected"
    sed -n 's/^.\([A-Za-z]*([0-9]*): [0-9]*\( to [0-9]*\)\{0,1\}\) \[usable: [0-9]*\],\{0,1\}$/\1/p' "$work/described" |
        sed 's/: \([0-9]*\)$/: \1 to \1/' | diff "$work/expected" -
}

log_dirs() {
    local bytes
    "$klamm" topic create java-dirs --partitions 2
    "$klamm" produce java-dirs "$work/lines" --partition 1
    bytes=$("$klamm" log dump "$(log_dir java-dirs 1)" --output json | sed 's/.*"bytes":\([0-9]*\).*/\1/' | awk '{ sum += $1 } END { print sum }')
    at LogDirsCommand --describe --topic-list java-dirs | says "\"broker\":1,.*\"logDir\":\"$data\"" \
        '"partition":"java-dirs-0","size":0,' "\"partition\":\"java-dirs-1\",\"size\":$bytes,\"offsetLag\":0,\"isFuture\":false" \
        '"error":null'
}

replica_log_dirs() {
    local plan=$work/log-dirs.json
    "$klamm" topic create java-dir
    log_dir_plan() {
        printf '{"version": 1, "partitions": [{"topic": "java-dir", "partition": 0, "replicas": [1], "log_dirs": ["%s"]}]}' "$1" >"$plan"
    }
    log_dir_plan "$data"
    at reassign.ReassignPartitionsCommand --execute --reassignment-json-file "$plan" |
        says "^Successfully started moving log directory to $data for replica java-dir-0 with broker 1"
    at reassign.ReassignPartitionsCommand --verify --reassignment-json-file "$plan" |
        says 'Reassignment of replica java-dir-0-1 completed successfully'
    log_dir_plan /elsewhere
    fails at reassign.ReassignPartitionsCommand --execute --reassignment-json-file "$plan" | says 'LogDirNotFoundException'
}

features() {
    at FeatureCommand describe | says '^Feature: metadata.version .*FinalizedVersionLevel: 4.4-IV2 ' \
        '^Feature: group.version .*FinalizedVersionLevel: 1 ' '^Feature: transaction.version .*FinalizedVersionLevel: 2 ' \
        '^Feature: klamm.metadata.version '
    at FeatureCommand upgrade --release-version 4.4 --dry-run | says '^streams.version can be upgraded to 1'
    at FeatureCommand upgrade --feature metadata.version=33 --feature group.version=1 |
        says '^group.version was upgraded to 1\.$' '^metadata.version was upgraded to 33\.$'
    fails at FeatureCommand downgrade --feature group.version=0 | says '^Could not downgrade group.version to 0\.' \
        'Local controller 1 only supports versions 1'
}

unknown_voter() {
    fails at MetadataQuorumCommand remove-controller --controller-id 1 --controller-directory-id AAAAAAAAAAAAAAAAAAAAAQ |
        says 'VoterNotFoundException: Voter 1 has another directory ID'
}

acls() {
    fails at AclCommand --list | says 'SecurityDisabledException: No Authorizer is configured on the broker'
    fails at AclCommand --add --allow-principal User:a --operation Read --topic t | says 'SecurityDisabledException'
}

# Only for users, clients and addresses that no other check has, and defaults that none of them reaches.
quotas() {
    configs --alter --entity-type users --entity-name quota --entity-type clients --entity-default \
        --add-config producer_byte_rate=1048576,request_percentage=12.5
    configs --alter --entity-type ips --entity-default --add-config connection_creation_rate=1000000
    "$klamm" quota list | says '^quota +\(default\) +- +produce +1MiB/s$' ' 12\.5%$' '^- +- +\(default\) +connections +1000000/s$'
    "$klamm" quota set --default-user --consume 1TB
    "$klamm" quota set --client-id quota --partition-changes 0.5
    configs --describe --entity-type users | says '^Quota configs for the default user-principal are consumer_byte_rate=1\.0E12$'
    configs --describe --entity-type clients | says "^Quota configs for client-id 'quota' are controller_mutation_rate=0\.5$"
    configs --describe --entity-type ips --entity-default | says '^Quota configs for the default ip are connection_creation_rate=1000000\.0$'
    configs --alter --entity-type users --entity-default --delete-config consumer_byte_rate
    equal "$("$klamm" quota list --default-user --output json)" '[]'
    "$klamm" quota remove --user quota --default-client-id
    "$klamm" quota remove --client-id quota
    "$klamm" quota remove --default-ip
}

cluster_tool() {
    local id
    id=$("$klamm" cluster status --output json | sed -n 's/^ *"cluster_id": "\(.*\)",*$/\1/p')
    tool org.apache.kafka.tools.ClusterTool cluster-id --bootstrap-server "$klamm_kafka" | says "^Cluster ID: $id\$"
    tool org.apache.kafka.tools.ClusterTool list-endpoints --bootstrap-server "$klamm_kafka" |
        says "^1 +${klamm_kafka%:*} +${klamm_kafka#*:} .* unfenced +broker"
}

dump_segments() {
    local file
    "$klamm" topic create java-dump
    "$klamm" produce java-dump "$work/lines" --compression gzip
    file=$(echo "$(log_dir java-dump)"/*.log)
    tool org.apache.kafka.tools.DumpLogSegments --files "$file" --print-data-log >"$work/read"
    says 'baseOffset: 0 .* compresscodec: gzip .* isvalid: true' <"$work/read"
    equal "$(grep -c 'isvalid: false' "$work/read")" 0
    equal "$(grep -c '^| offset: ' "$work/read")" "$lines"
}
