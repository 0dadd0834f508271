# The loads of compare-kafka.sh, which sources this file. Each is a function that has the systems take turns, and writes rows.
# shellcheck shell=bash disable=SC2034,SC2154 # The two files share variables.

all_loads='bulk_100 bulk_1k bulk_16k small_batches used_memory replays java_1k java_traffic single both_sync catching_up'
all_loads+=' tailing latency_curve keyed mixed'

partitions=6
bulk_bytes=4096000000
# For generators that are far slower than the disk.
slow_bulk_bytes=1024000000
load_seconds=10
# Long enough to include the trimming of Klamm's journal and its checkpoints.
keyed_half_rate_seconds=50
# A JVM needs many requests, and this load has few.
single_warm_up_seconds=60
load_seconds_max=300
replay_mb_s=50
# As fast as leaves the writers a core.
catch_up_mb_s=200
# For this long after a bulk write, a virtual disk was seen to stall any program's syncs for 100 ms now and then.
disk_recovery_seconds=12
plain_file_bytes=$((256 << 20))
# More than Klamm's tail cache holds.
newer_megabytes=150
java_partitions=100
java_records_s=5000
# In thousands of records per second.
curve_rates='10 25 50 100 150'
# A consumer whose queue is full asks for nothing for a while, by default for a second: that would be
# measured instead of the broker.
consumer_setting=fetch.queue.backoff.ms=2
# With longer queues, their batches would grow at the highest rate.
keyed_producers=(--topic keyed --producers 100 --keyed --set queue.buffering.max.messages=300)
# Their hundreds of threads would keep the broker's few from the cores.
keyed_niceness=19
topics_created=0

bulk_100() {
    in_turns bulk '100 B' 100 $slow_bulk_bytes
}

bulk_1k() {
    in_turns bulk '1 KiB' 1024 $bulk_bytes and_from_disk
}

bulk_16k() {
    in_turns bulk '16 KiB' 16384 $bulk_bytes
}

small_batches() {
    local batch_bytes=65536
    in_turns bulk '1 KiB in batches of 64 KiB' 1024 $((bulk_bytes / 2))
}

# The host of a virtual machine may take free memory back within seconds, which makes new pages expensive. This load is
# short, and gets pages that were just in use.
used_memory() {
    local used_bytes
    used_bytes=$(scaled $bulk_bytes)
    [[ -n ${is_warm_up:-} && $loads != used_memory ]] || in_turns bulk '1 KiB, recently used memory' 1024 $((bulk_bytes / 2))
}

# Three passes of one consumer over the same older records, and then ten consumers together. All get recently used memory.
replays() {
    in_turns replay_again_and_again
}

# Starting Java's tools takes longer than a load of the warm-up.
java_1k() {
    [[ -n ${is_warm_up:-} && $loads != java_1k ]] || in_turns bulk_by_java
}

java_traffic() {
    in_turns traffic_by_java
}

single() {
    [ -z "${is_warm_up:-}" ] || local load_seconds=$single_warm_up_seconds
    in_turns single_records
}

# The comparison at equal safety: Kafka too syncs before it acknowledges.
both_sync() {
    new_topic_name
    in_turns librdkafka create --topic "$topic" --config flush.messages=1
    in_turns small_writes 'one record a request, 1,000/s, both sync' --topic "$topic" --rate 1000
    in_turns librdkafka delete --topic "$topic"
}

catching_up() {
    in_turns writes_beside_a_replay
}

tailing() {
    new_topic_name
    in_turns librdkafka create --topic "$topic" --partitions $partitions
    at_full_and_half_rate 'three groups tail 1 KiB' --topic "$topic" --size 1024 --groups 3
    in_turns at_half_rate 'the same without the groups' --topic "$topic" --size 1024
    in_turns librdkafka delete --topic "$topic"
}

# A producer at rising rates, and a group that reads along.
latency_curve() {
    local rate
    [[ -z ${is_warm_up:-} || $loads != *tailing* ]] || return 0
    new_topic_name
    in_turns librdkafka create --topic "$topic" --partitions $partitions
    for rate in $curve_rates; do
        in_turns point_of_curve "$rate"
    done
    in_turns librdkafka delete --topic "$topic"
}

point_of_curve() {
    local label="$1,000 offered"
    throughput "$label" traffic --topic "$topic" --size 1024 --groups 1 --rate "${1}000"
    latencies "$label: read" read_ p99
}

keyed() {
    local niceness=$keyed_niceness
    [ -n "${is_warm_up:-}" ] || local half_rate_seconds=$keyed_half_rate_seconds
    at_full_and_half_rate '100 keyed producers' "${keyed_producers[@]}"
}

mixed() {
    local niceness=$keyed_niceness
    at_full_and_half_rate '100 keyed producers, three groups, a replay' "${keyed_producers[@]}" --groups 3 \
        --replay old --replay-mb-s $replay_mb_s
}

create_lasting_topics() {
    librdkafka create --topic single
    [[ $loads != *catching_up* ]] || head -c $plain_file_bytes /dev/urandom >"$work/plain"
    [[ $loads =~ keyed|mixed ]] || return 0
    librdkafka create --topic keyed --partitions 300
    create_backlog old $replay_mb_s
}

# create_backlog TOPIC MB_S: enough for one load that replays it at that rate, and reads ahead.
create_backlog() {
    local megabytes=$((($(scaled $load_seconds) + 4) * $2))
    librdkafka create --topic "$1" --partitions $partitions
    librdkafka produce --topic "$1" --size 10000 --records $((megabytes * 100)) >/dev/null
}

# bulk NAME SIZE BYTES [and_from_disk]: BYTES includes the replicas.
bulk() {
    local records
    records=$(scaled $(($3 / $2 / nodes)))
    new_topic_name
    local all=(--topic "$topic" --records "$records")
    librdkafka create --topic "$topic" --partitions $partitions
    throughput "produce $1" librdkafka produce "${all[@]}" --size "$2" --set batch.size="${batch_bytes:-1000000}"
    throughput "consume $1" librdkafka consume "${all[@]}" --set $consumer_setting
    if [ $# = 4 ]; then
        forget_data
        throughput "consume $1 from disk" librdkafka consume "${all[@]}" --set $consumer_setting
    fi
    librdkafka delete --topic "$topic"
}

replay_again_and_again() {
    local records pass used_bytes
    records=$(scaled $((slow_bulk_bytes / 1024 / nodes)))
    [ -n "${is_warm_up:-}" ] || used_bytes=$(scaled $((2 * slow_bulk_bytes)))
    new_topic_name
    local all=(--topic "$topic" --records "$records")
    librdkafka create --topic "$topic" --partitions $partitions
    librdkafka produce "${all[@]}" --size 1024 >/dev/null
    librdkafka create --topic "$topic-newer"
    librdkafka produce --topic "$topic-newer" --size 10000 --records $((newer_megabytes * 100)) >/dev/null
    for pass in first second third; do
        throughput "replay 1 KiB, $pass pass" librdkafka consume "${all[@]}" --set $consumer_setting
    done
    throughput 'ten consumers replay 1 KiB together' librdkafka consume "${all[@]}" --set $consumer_setting --consumers 10
    librdkafka delete --topic "$topic"
    librdkafka delete --topic "$topic-newer"
}

traffic_by_java() {
    local label="Java, $java_partitions partitions, $java_records_s/s"
    # The clients' optimising compiler would fill a core for most of the load, and its delays would be measured.
    local jvm_options=("${jvm_options[@]}" -XX:TieredStopAtLevel=1)
    new_topic_name
    librdkafka create --topic "$topic" --partitions $java_partitions
    throughput "$label" java_client Traffic "$address" "$topic" $java_partitions \
        "$(scaled $((3 * load_seconds * java_records_s)))" $java_records_s
    latencies "$label: read" read_ p50 p99
    librdkafka delete --topic "$topic"
}

bulk_by_java() {
    local records
    records=$(scaled $((slow_bulk_bytes / 1024 / nodes)))
    new_topic_name
    librdkafka create --topic "$topic" --partitions $partitions
    throughput 'produce 1 KiB, Java' java_tool '^.* sent, \([0-9.]*\) records' ProducerPerformance \
        --record-size 1024 --throughput -1 --command-property acks=all batch.size=262144
    throughput 'consume 1 KiB, Java' java_tool '^.*, \([0-9.]*\)' ConsumerPerformance
    librdkafka delete --topic "$topic"
}

single_records() {
    small_writes 'one record a request, 4,000/s' --topic single --rate 4000
    measure librdkafka end-to-end --topic single --records "$(scaled 2000)" --set linger.ms=0
    latencies 'one record at a time: read' '' p50 p99
}

writes_beside_a_replay() {
    new_topic_name
    create_backlog "$topic" $catch_up_mb_s
    [ -n "${is_warm_up:-}" ] || sleep $disk_recovery_seconds
    small_writes 'small writes alone' --topic single --rate 1000
    [ -n "${is_warm_up:-}" ] ||
        load=traffic_beside_a_plain_read small_writes 'small writes beside a plain read' --topic single --rate 1000
    small_writes 'small writes beside a replay' --topic single --rate 1000 --replay "$topic" --replay-mb-s $catch_up_mb_s
    row 'small writes beside a replay: replayed MB/s' "$(value replay_mb_s <<<"$measured")"
    librdkafka delete --topic "$topic"
}

# small_writes LABEL OPTION…: one record a request.
small_writes() {
    throughput "$1" "${load:-traffic}" "${@:2}" --set linger.ms=0 --set batch.num.messages=1
    latencies "$1: acknowledged" '' p50 p99
}

# at_full_and_half_rate LABEL OPTION…: all systems get half of the slowest one's highest rate.
at_full_and_half_rate() {
    slowest=0
    in_turns at_full_rate "$@"
    in_turns at_half_rate "$1, half rate" "${@:2}"
}

at_full_rate() {
    local rate
    forget_replayed "$@"
    throughput "$1" traffic "${@:2}"
    rate=$(value records_s <<<"$measured")
    slowest=$((slowest && slowest < rate ? slowest : rate))
}

at_half_rate() {
    local load_seconds=${half_rate_seconds:-$load_seconds}
    forget_replayed "$@"
    throughput "$1" traffic "${@:2}" --rate $((slowest / 2))
    latencies "$1: acknowledged" '' p99 p999
    [[ $measured != *read_* ]] || latencies "$1: read" read_ p99 p999
    [[ $measured != *replay_* ]] || row "$1: replayed MB/s" "$(value replay_mb_s <<<"$measured")"
}

forget_replayed() {
    [[ $* != *--replay* ]] || forget_data
}

new_topic_name() {
    topic=load-$((topics_created += 1))
}

librdkafka() {
    nice -n "${niceness:-0}" timeout $load_seconds_max "$generator" "$1" --bootstrap "$address" "${@:2}"
}

traffic() {
    librdkafka traffic --seconds "$(scaled $((load_seconds * 1000)))e-3" --set $consumer_setting "$@"
}

# A program that isn't a broker reads from the disk as fast as the replay.
traffic_beside_a_plain_read() {
    local reader status=0
    benches/read-slowly.py "$work/plain" $catch_up_mb_s >/dev/null &
    reader=$!
    traffic "$@" || status=$?
    kill $reader && return $status
}

# java_client CLASS ARGUMENT…
java_client() {
    timeout $load_seconds_max java "${generator_heap[@]}" "${jvm_options[@]}" -cp "$work/classes:$kafka_lib/*" "$@"
}

# java_tool PATTERN CLASS OPTION…: prints as the other generator does. The pattern finds the rate in the tool's last line.
java_tool() {
    java_client "org.apache.kafka.tools.$2" --bootstrap-server "$address" --topic "$topic" --num-records "$records" "${@:3}" |
        sed -n "\$s/$1.*/records=$records records_s=\1/p"
}

# Waits until what earlier loads have left is written or deleted: until the free space and the cores are at rest.
settle() {
    local before after
    [ -z "${is_warm_up:-}" ] || return 0
    sync --file-system "$work"
    for _ in {1..50}; do
        read -ra before < <(activity)
        sleep 0.3
        read -ra after < <(activity)
        ((after[0] - before[0] > 10 || after[1] - before[1] > 1)) || break
    done
}

# The ticks that the cores have worked or waited for the disk, and the free MiB.
activity() {
    echo "$(awk '$1 == "cpu" { print $2 + $3 + $4 + $6 }' /proc/stat) $(df --output=avail -m "$work" | tail -1)"
}

# measure COMMAND…: sets measured to its output, and ticks to the brokers' CPU time meanwhile.
measure() {
    local TIMEFORMAT='%R %U %S'
    settle
    [ -z "${used_bytes:-}" ] || dd if=/dev/zero of=/dev/null bs="$used_bytes" count=1 iflag=fullblock status=none
    ticks=$(cpu_ticks)
    { time measured=$("$@" 2>"$work/generator.log"); } 2>"$work/time" || {
        # On stdout, which the warm-up doesn't hide.
        echo "$system has failed: $*"
        tail "$work/generator.log"
        exit 1
    }
    ticks=$(($(cpu_ticks) - ticks))
}

# throughput LABEL COMMAND…
throughput() {
    measure "${@:2}"
    row "$1: records/s" "$(value records_s <<<"$measured")"
    row "$1: CPU µs per record" "$(awk "BEGIN { print $ticks / $(getconf CLK_TCK) / $(value records <<<"$measured") * 1e6 }")"
    row "$1: cores that the generator used" "$(awk '{ print ($2 + $3) / $1 }' "$work/time")"
}

# latencies LABEL PREFIX PERCENTILE…
latencies() {
    local name
    for name in "${@:3}"; do
        row "$1, ${name/999/99.9}, ms" "$(value "$2${name}_ms" <<<"$measured")"
    done
}
