# The check of MirrorMaker 2 between Apache Kafka and Klamm, in both directions. It is sourced by tools.sh.

mirror=$work/mirror
kafka_pid=
mirror_pid=

check_mirror_maker() {
    java_check MirrorMaker 'version 2: copies topics with their configs, records and the offsets of groups from Kafka to Klamm and back' \
        mirror_both_ways
}

# start_kafka: a node of Apache Kafka. Sets kafka_pid, and kafka to its address.
start_kafka() {
    free_port
    kafka=127.0.0.1:$port
    free_port
    format_kafka "$mirror/kafka" 1 "1@127.0.0.1:$port" "$kafka" 1
    java -Xmx512M "${java_options[@]:1}" -cp "$kafka_lib/*" kafka.Kafka "$mirror/kafka/server.properties" \
        >"$mirror/kafka/log" 2>&1 &
    kafka_pid=$!
    wait_until "$check_seconds_max" $kafka_pid "$mirror/kafka/log" listens "$kafka"
}

# start_mirror_maker: at its defaults, but that it looks for changes each second.
start_mirror_maker() {
    local setting
    {
        echo 'clusters = kafka, klamm'
        echo "kafka.bootstrap.servers = $kafka"
        echo "klamm.bootstrap.servers = $klamm_kafka"
        echo 'kafka->klamm.enabled = true'
        echo 'klamm->kafka.enabled = true'
        echo 'topics = mirrored-.*'
        echo 'groups = mirrored-.*'
        echo 'sync.group.offsets.enabled = true'
        for setting in '' checkpoints.topic. heartbeats.topic. offset-syncs.topic. offset.storage. status.storage. config.storage.; do
            echo "${setting}replication.factor = 1"
        done
        for setting in refresh.topics refresh.groups sync.topic.configs sync.group.offsets emit.checkpoints; do
            echo "$setting.interval.seconds = 1"
        done
    } >"$mirror/mirror.properties"
    java -Xmx512M "${java_options[@]:1}" -cp "$kafka_lib/*" org.apache.kafka.connect.mirror.MirrorMaker \
        "$mirror/mirror.properties" >"$mirror/log" 2>&1 &
    mirror_pid=$!
}

# on ADDRESS COMMAND…: the functions of tools-java.sh at another broker.
on() {
    local klamm_kafka=$1
    shift
    "$@"
}

mirror_both_ways() {
    trap 'stop $mirror_pid $kafka_pid' EXIT
    mkdir -p "$mirror"
    start_kafka
    begin_topic "$kafka" mirrored-orders
    begin_topic "$klamm_kafka" mirrored-payments
    start_mirror_maker
    arrives "$klamm_kafka" kafka mirrored-orders "$kafka"
    arrives "$kafka" klamm mirrored-payments "$klamm_kafka"
    # What it could not do it says, and tries again for ever.
    fails grep -E 'Could not|caught exception|ERROR' "$mirror/log"
}

# begin_topic ADDRESS TOPIC: a compacted topic of 100 records, of which a group has read 60.
begin_topic() {
    on "$1" at TopicCommand --create --topic "$2" --config cleanup.policy=compact --config segment.index.bytes=2097152
    seq 100 | sed 's/.*/key-&\t&/' | on "$1" at ConsoleProducer --topic "$2" --reader-property parse.key=true
    equal "$(on "$1" read_as_group "$2" 60 | xargs)" "$(seq 60 | xargs)"
}

read_as_group() {
    at consumer.ConsoleConsumer --topic "$1" --group mirrored-readers --max-messages "$2" --timeout-ms 60000 \
        --command-property auto.offset.reset=earliest
}

# arrives ADDRESS SOURCE TOPIC SOURCE_ADDRESS: the topic is there under the name that MirrorMaker gives it.
arrives() {
    local address=$1 name=$2.$3
    is_there() {
        on "$address" offsets "$name" latest >"$mirror/offsets" 2>&1 && grep -q ":100$" "$mirror/offsets"
    }
    wait_until "$check_seconds_max" $mirror_pid "$mirror/log" is_there
    equal "$(on "$address" consume "$name" 0 earliest 100 | xargs)" "$(seq 100 | xargs)"
    # A config that is changed later arrives too.
    on "$4" configs --alter --topic "$3" --add-config max.message.bytes=200000
    has_configs() {
        on "$address" configs --describe --topic "$name" >"$mirror/configs" 2>&1 &&
            says 'max.message.bytes=200000' 'cleanup.policy=compact' 'segment.index.bytes=2097152' <"$mirror/configs"
    }
    wait_until "$check_seconds_max" $mirror_pid "$mirror/log" has_configs
    # The group goes on there. It may read again what it had read, and skips nothing.
    has_offsets() {
        on "$address" groups --describe --group mirrored-readers 2>/dev/null | grep -q " $name "
    }
    wait_until "$check_seconds_max" $mirror_pid "$mirror/log" has_offsets
    on "$address" groups --describe --group mirrored-readers 2>/dev/null |
        awk -v name="$name" '$2 == name && $4 > 0 && $4 <= 60 { found = 1 } END { exit !found }'
}
