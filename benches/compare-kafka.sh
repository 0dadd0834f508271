#!/usr/bin/env bash
# Klamm beside Apache Kafka in steady state. Both keep running, are loaded until their CPU time stops falling, and then take
# turns with each load of kafka-loads.sh. It prints a table in Markdown; what it does meanwhile goes to stderr.
#
#   benches/compare-kafka.sh                                                     about an hour, and 15 GB of disk
#   KLAMM_COMPARE_SCALE=0.2 KLAMM_COMPARE_LOADS=bulk_1k benches/compare-kafka.sh a few minutes
#
# It needs Java 25 and Maven, which brings Kafka to the user's cache directory, and what the tests need.
# Kafka has its scripts' JVM options and the defaults of its config, in KRaft mode.
#
#   KLAMM_COMPARE_NODES    1, or 3 for a cluster, whose topics have three replicas, of which two must be in sync
#   KLAMM_COMPARE_SCALE    a factor for the size and duration of each load
#   KLAMM_COMPARE_ROUNDS   how often each load is measured; a cell is the rounds' median
#   KLAMM_COMPARE_LOADS    which of those in kafka-loads.sh
#   KLAMM_COMPARE_SYSTEMS  which of: klamm kafka (the default), klamm-os klamm-buffered kafka-flush klamm-earlier
#   KLAMM_BINARY           Klamm's binary, instead of a new release build
#   KLAMM_EARLIER_BINARY   the binary of klamm-earlier, to compare two builds
#   KLAMM_KAFKA_LOAD       the binary of benches/kafka-load, instead of a new build
#   KLAMM_COMPARE_DIR      where data goes, by default under the target directory; not a memory file system
# shellcheck disable=SC2034 # The sourced files read these variables.
set -euo pipefail
cd "$(dirname "$0")/.."
kafka_pom=benches/pom.xml
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh
# shellcheck source=benches/kafka-loads.sh
. benches/kafka-loads.sh

nodes=${KLAMM_COMPARE_NODES:-1}
systems=${KLAMM_COMPARE_SYSTEMS:-klamm kafka}
loads=${KLAMM_COMPARE_LOADS:-$all_loads}
# A system is warm when two passes in a row have cost it at least 0.9 times the CPU time of the cheapest one before.
warm_up_passes_max=15
# A JVM has plateaus, so it gets at least this many passes.
jvm_passes_min=6
warm_up_scale=0.15
disk_writers=4
disk_bytes=2048000000

# By system.
declare -A brokers_of address_of

# use SYSTEM
use() {
    system=$1 address=${address_of[$1]}
    read -ra brokers <<<"${brokers_of[$1]}"
}

# in_turns COMMAND…: for each system. Who comes first changes from round to round.
in_turns() {
    local name order=$systems
    # shellcheck disable=SC2086 # They are separate words.
    [ $((round % 2)) = 1 ] || order=$(reversed $systems)
    for name in $order; do
        say "round $round: $name"
        use "$name"
        "$@"
    done
}

await_broker() {
    librdkafka ready
}

start_system() {
    local flush=synced klamm=$klamm
    # Otherwise the files of one load would be deleted during a later one.
    local kafka_options=(--override log.segment.delete.delay.ms=100)
    case $system in
    klamm-earlier) klamm=$KLAMM_EARLIER_BINARY ;;
    klamm-os) flush=os ;;
    klamm-buffered) local -x KLAMM__LOG__DIRECT_IO=never ;;
    kafka-flush) kafka_options+=(--override log.flush.interval.messages=1) ;;
    esac
    KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS=0 start_brokers
    brokers_of[$system]=${brokers[*]} address_of[$system]=$address
    row 'start with no data, ms' "$start_ms"
    settle
    memory 'memory idle (RSS), MiB' VmRSS
    create_lasting_topics
}

# memory LABEL FIELD: of the node that has most.
memory() {
    local broker
    row "$1" "$(for broker in "${brokers[@]}"; do
        awk -v name="$2:" '$1 == name { printf "%.0f\n", $2 / 1024 }' "/proc/$broker/status"
    done | sort -n | tail -1)"
}

run_loads() {
    local name
    for name in $loads; do
        "$name"
    done
}

# Shorter passes of all loads for one system. A JVM takes minutes to compile a broker.
warm_up() {
    local systems=$system scale=$warm_up_scale passes=0 cost cheapest='' steady=0
    while [ $steady -lt 2 ] && [ $((passes += 1)) -le $warm_up_passes_max ]; do
        : >"$work/warm-up"
        results=$work/warm-up is_warm_up=1 run_loads 2>"$work/warm-up.log"
        # The geometric mean, so that each load counts alike.
        cost=$(awk -F '\t' '$1 ~ /CPU/ && $3 > 0 { sum += log($3); count++ } END { print int(1000 * exp(sum / count)) }' "$work/warm-up")
        say "$system, warm-up $passes: $cost ns of CPU per record"
        steady=$((cheapest && cost * 10 >= cheapest * 9 ? steady + 1 : 0))
        [[ $system != kafka* ]] || ((passes + 2 > jvm_passes_min)) || steady=0
        cheapest=$((cheapest && cheapest < cost ? cheapest : cost))
    done
    row 'passes until it was warm' "$([ $steady -lt 2 ] || echo "$passes")"
}

# Random data from several writers, past the page cache where the file system allows that.
disk_mb_s() {
    local writer writers=() flags=append,direct copies began
    head -c 64M /dev/urandom >"$work/noise"
    dd if="$work/noise" of="$work/disk-0" bs=4M count=1 oflag=$flags conv=notrunc 2>/dev/null || flags=append
    copies=$(scaled $((disk_bytes / disk_writers >> 26))) began=$(now_ms)
    for writer in $(seq $disk_writers); do
        for _ in $(seq "$copies"); do
            dd if="$work/noise" of="$work/disk-$writer" bs=4M oflag=$flags conv=notrunc,fdatasync status=none
        done &
        writers+=($!)
    done
    wait "${writers[@]}"
    echo $(((disk_writers * copies << 26) / 1000 / ($(now_ms) - began)))
    rm "$work"/disk-* "$work/noise"
}

ceilings() {
    local system=machine results=$work/ceilings figures
    settle
    figures=$("$klamm" perf machine --dir "$work")
    row "disk, $disk_writers direct writers, MB/s" "$(disk_mb_s)"
    row 'disk, one writer that syncs each 4 MiB, MB/s' "$(figure_after 'each 4 MiB')"
    row 'disk, 4 KiB and a sync: p50, ms' "$(figure_after 'and a sync *p50')"
    row 'loopback TCP, MB/s' "$(figure_after '1 MiB writes')"
    row 'from loopback TCP to the page cache, CPU s per GB' "$(figure_after 'to the page cache')"
    row 'from loopback TCP directly to the disk, CPU s per GB' "$(figure_after 'directly to the disk')"
    row 'from the page cache to loopback TCP, CPU s per GB' "$(figure_after 'cache to loopback TCP')"
    row 'from the page cache to loopback TCP with checksums, CPU s per GB' "$(figure_after 'same, with checksums')"
    row 'from the disk to loopback TCP with checksums, CPU s per GB' "$(figure_after 'from the disk')"
    row 'from memory to loopback TCP, CPU s per GB' "$(figure_after 'memory to loopback TCP')"
}

# The ticks for which the host of a virtual machine has withheld its cores.
stolen_ticks() {
    awk '$1 == "cpu" { print $9 }' /proc/stat
}

run_round() {
    local began=$SECONDS stolen
    stolen=$(stolen_ticks)
    ceilings
    run_loads
    system=machine results=$work/ceilings row 'CPU time withheld by the host, %' \
        $((100 * ($(stolen_ticks) - stolen) / ($(nproc) * $(getconf CLK_TCK) * (SECONDS - began))))
}

figure_after() {
    sed -n "s/.*$1 *\([0-9.,]*\).*/\1/p" <<<"$figures" | tr -d ,
}

prepare
trap 'stop ${brokers_of[*]} "${brokers[@]}"; rm -rf "$work"' EXIT
generator=${KLAMM_KAFKA_LOAD:-$(cargo bench -p klamm-kafka-load --no-run 2>&1 | sed -n 's/.*Executable.*(\(.*\))$/\1/p')}
[ -x "$generator" ] || {
    say 'kafka_load could not be built: cargo bench -p klamm-kafka-load --no-run says why'
    exit 1
}
javac -Xlint:all,-path -Werror -cp "$kafka_lib/*" -d "$work/classes" benches/Traffic.java
load_average=$(cut -d ' ' -f 1 /proc/loadavg) SECONDS=0 round=0
for system in $systems; do
    start_system
done
in_turns warm_up
for round in $(seq "$rounds"); do
    run_round
done
in_turns memory 'memory at most (RSS), MiB' VmHWM

cat <<T
- **Systems:** Apache Kafka $kafka_version (nodes: $nodes, ${broker_heap[*]}) and Klamm $(git describe --always --dirty 2>/dev/null || true)
$(machine_line)
- **Figures:** medians of $rounds rounds with their ranges; scale $scale, $SECONDS s. docs/reference/performance.md describes the method.

$(table)

$(systems=machine results=$work/ceilings table)
T
