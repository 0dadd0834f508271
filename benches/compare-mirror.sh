#!/usr/bin/env bash
# `klamm mirror` beside MirrorMaker 2. Each copies the same topics of one Apache Kafka to a node of Klamm of its own. It
# prints a table in Markdown; what it does meanwhile goes to stderr.
#
#   benches/compare-mirror.sh
#   KLAMM_COMPARE_SCALE=0.1 KLAMM_COMPARE_ROUNDS=1 benches/compare-mirror.sh      a shorter run
#
# It needs a JDK 25 and Maven, which brings Kafka to the user's cache directory.
#
#   KLAMM_BINARY           Klamm's binary, instead of a new release build
#   KLAMM_COMPARE_SCALE    a factor for the count of records
#   KLAMM_COMPARE_ROUNDS   how often each load is copied; a cell is the median
#   KLAMM_COMPARE_DIR      where data goes, by default under the target directory; not a memory file system
set -euo pipefail
cd "$(dirname "$0")/.."
. benches/side-by-side.sh

systems='klamm mirror-maker'
records=$(scaled 500000)
partitions=6
codecs='none lz4'
copy_seconds_max=600
declare -A mirror_pids=() targets=()

java_tool() {
    java "${generator_heap[@]}" "${jvm_options[@]}" -cp "$kafka_lib/*" "org.apache.kafka.tools.$1" "${@:2}"
}

start_source() {
    free_port
    source=127.0.0.1:$port
    free_port
    format_kafka "$work/source" 1 "1@127.0.0.1:$port" "$source" 1
    java "${broker_heap[@]}" "${jvm_options[@]}" -cp "$kafka_lib/*" kafka.Kafka "$work/source/server.properties" \
        >"$work/source/log" 2>&1 &
    brokers+=($!)
    wait_until "$start_seconds_max" $! "$work/source/log" listens "$source"
    for codec in $codecs; do
        java_tool TopicCommand --bootstrap-server "$source" --create --topic "load-$codec" --partitions $partitions >/dev/null
    done
}

# With the topics' own names, large batches as in a tuned setup, and a session that outlasts its pauses.
start_mirror_maker() {
    local setting
    {
        printf '%s\n' 'clusters = kafka, klamm' "kafka.bootstrap.servers = $source" "klamm.bootstrap.servers = $klamm_kafka" \
            'kafka->klamm.enabled = true' 'topics = load-.*' "tasks.max = $(nproc)" 'emit.heartbeats.enabled = false' \
            'replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy' \
            'klamm.session.timeout.ms = 900000' 'klamm.rebalance.timeout.ms = 900000' \
            'klamm.producer.batch.size = 524288' 'klamm.producer.linger.ms = 10' 'kafka.consumer.max.poll.records = 5000'
        for setting in '' checkpoints.topic. heartbeats.topic. offset-syncs.topic. offset.storage. status.storage. config.storage.; do
            echo "${setting}replication.factor = 1"
        done
    } >"$work/mirror.properties"
    exec java "${broker_heap[@]}" "${jvm_options[@]}" -cp "$kafka_lib/*" org.apache.kafka.connect.mirror.MirrorMaker \
        "$work/mirror.properties" --clusters klamm
}

start_mirrors() {
    for system in $systems; do
        start_klamm "$klamm" "$work/$system"
        brokers+=("$klamm_pid")
        targets[$system]=$klamm_native
        case $system in
        klamm) exec "$klamm" mirror run --source "$source" --bootstrap "$klamm_native" --topics 'load-.*' ;;
        *) start_mirror_maker ;;
        esac >"$work/$system/mirror.log" 2>&1 &
        mirror_pids[$system]=$!
        brokers+=($!)
    done
}

# has_copied COUNT
has_copied() {
    "$klamm" topic describe "load-$codec" --bootstrap "${targets[$system]}" --output json 2>/dev/null |
        awk -v count="$1" '/"end_offset":/ { sum += $2 } END { exit sum < count }'
}

await_copied() {
    wait_until $copy_seconds_max "${mirror_pids[$system]}" "$work/$system/mirror.log" has_copied "$1"
}

# produce COUNT
produce() {
    java_tool ProducerPerformance --bootstrap-server "$source" --topic "load-$codec" --num-records "$1" --record-size 1024 \
        --throughput -1 --command-property batch.size=262144 linger.ms=10 "compression.type=$codec" >/dev/null
    written[$codec]=$((${written[$codec]:-0} + $1))
}

# The mirrors are paused while a backlog is written, so a JVM stays warm. Then one at a time catches up.
measure() {
    local pid begin ticks
    for pid in "${mirror_pids[@]}"; do kill -STOP "$pid"; done
    produce "$records"
    for system in $1; do
        pid=${mirror_pids[$system]} begin=$(now_ms)
        ticks=$(ticks_of "$pid")
        kill -CONT "$pid"
        await_copied "${written[$codec]}"
        if [ "$round" != 0 ]; then
            row "1 KiB, compression $codec: records/s" $((records * 1000 / ($(now_ms) - begin)))
            row "1 KiB, compression $codec: records per CPU second" $((records * $(getconf CLK_TCK) / ($(ticks_of "$pid") - ticks + 1)))
            row 'resident memory, MiB' "$(awk '/^VmRSS/ { print $2 / 1024 }' "/proc/$pid/status")"
        fi
        forget_data
    done
}

ticks_of() {
    sed 's/.*) //' "/proc/$1/stat" | awk '{ print $12 + $13 }'
}

declare -A written=()
prepare
load_average=$(cut -d ' ' -f 1 /proc/loadavg)
start_source
start_mirrors
for codec in $codecs; do
    produce 1
    for system in $systems; do await_copied 1; done
done
# Round 0 warms up. Who comes first changes from round to round.
for round in $(seq 0 "$rounds"); do
    say "round $round of $rounds"
    for codec in $codecs; do
        if [ $((round % 2)) = 0 ]; then measure 'klamm mirror-maker'; else measure 'mirror-maker klamm'; fi
    done
done

cat <<T
- **Systems:** \`klamm mirror\` $(git describe --always --dirty 2>/dev/null || true) and MirrorMaker 2 of Kafka $kafka_version (${broker_heap[*]}, $(nproc) tasks,
  batch.size=524288), from one node of that Kafka to one node of Klamm, which syncs before it acknowledges
$(machine_line)
- **Load:** a backlog of $records records of 1 KiB in $partitions partitions, in batches of 256 KiB. MirrorMaker 2 writes them uncompressed.
- **Figures:** medians of $rounds rounds after one to warm up, with the range in brackets. CPU and memory are the mirror's own.

$(table)
T
