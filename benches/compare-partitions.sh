#!/usr/bin/env bash
# Many partitions on Klamm and on Apache Kafka, one after the other, with librdkafka (benches/partition_load.py). It prints
# a table in Markdown; what it does meanwhile goes to stderr. It needs a JDK 25, Maven and Python.
#
#   benches/compare-partitions.sh [idle] [written] [failover] [join]      these stages, or all
#
#   KLAMM_BINARY           Klamm's binary, instead of a new release build
#   KLAMM_COMPARE_SCALE    a factor for the numbers of partitions, and for the data that moves to a fourth node
#   KLAMM_COMPARE_ROUNDS   how often each system is measured; a cell is the median of all its values
#   KLAMM_COMPARE_SYSTEMS  which of: klamm kafka
#   KLAMM_COMPARE_DIR      where data goes, by default under the target directory; not a memory file system
#
# side-by-side.sh reads and sets many of the variables.
# shellcheck disable=SC2034,SC2154
set -euo pipefail
cd "$(dirname "$0")/.."
kafka_pom=benches/pom.xml
# shellcheck source=/dev/null
. benches/side-by-side.sh

systems=${KLAMM_COMPARE_SYSTEMS:-klamm kafka}
stages=${*:-idle written failover join}
# Kafka needs a file descriptor for each partition, so this is about its limit with 20,000.
declare -A partitions_of=([klamm]=$(scaled 100000) [kafka]=$(scaled 18000))
# Three Kafka nodes with that many fail writes on two cores, even before one is killed.
declare -A replicated_partitions_of=([klamm]=$(scaled 100000) [kafka]=$(scaled 4000))
# Klamm's replicas sleep after a minute.
settle_seconds=70
idle_seconds=20
flush=synced
# However full this machine's disk is.
export KLAMM__CLUSTER__BALANCE_DISK_PERCENT_MAX=100

await_broker() {
    wait_until "$start_seconds_max" "${brokers[number - 1]}" /dev/null listens "$address"
}

load() {
    "$python" benches/partition_load.py "$address" "$@"
}

# timed LABEL COMMAND…: a row with the seconds that the command takes.
timed() {
    local label=$1 began
    began=$(now_ms)
    "${@:2}"
    row "$label, s" "$(awk -v ms=$(($(now_ms) - began)) 'BEGIN { print ms / 1000 }')"
}

# start_afresh NODES
start_afresh() {
    stop "${brokers[@]}"
    brokers=() nodes=$1
    rm -rf "${work:?}/$system"
    start_brokers
}

# restart NUMBER: starts a node again that is ending.
restart() {
    number=$1
    wait "${brokers[number - 1]}" 2>/dev/null || true
    start_node
}

memory() {
    awk '/^VmRSS/ { print $2 / 1024 }' "/proc/${brokers[0]}/status"
}

# measure_idle STATE: of the only node.
measure_idle() {
    local before signal
    sleep $settle_seconds
    before=$(cpu_ticks)
    sleep $idle_seconds
    row "$1: CPU, % of a core" "$(awk -v ticks=$(($(cpu_ticks) - before)) -v all=$((idle_seconds * $(getconf CLK_TCK))) \
        'BEGIN { print 100 * ticks / all }')"
    row "$1: memory, MiB" "$(memory)"
    for signal in TERM KILL; do
        kill -$signal "${brokers[0]}"
        restart 1
        timed "$1: start after SIG$signal" load served "$partitions"
    done
    row "$1: memory after that, MiB" "$(memory)"
}

stage_idle() {
    start_afresh 1
    timed 'one node: created' load create "$partitions"
    measure_idle 'one node, never written'
}

stage_written() {
    start_afresh 1
    load create "$partitions"
    timed 'one node: a first record to each' load write-all "$partitions"
    measure_idle 'one node, each written once'
}

stage_failover() {
    local victim resumed_ms partitions=${replicated_partitions_of[$system]}
    start_afresh 3
    row 'three nodes: partitions' "$partitions"
    timed 'three nodes: created' load create "$partitions"
    for victim in 1 2 3; do
        load in-sync
        resumed_ms=$(load failover "${brokers[victim - 1]}")
        row 'three nodes, kill -9 of each in turn: until 1,000 partitions have taken a record, ms' "$resumed_ms"
        restart $victim
        timed 'three nodes: from the restart until all are in sync' load in-sync
    done
}

# balance EXPRESSION: evaluates it for `plan`, which is what `klamm cluster balance` shows.
balance() {
    "$klamm" cluster balance --output json --bootstrap "$native" | "$python" -c "import json, sys; plan = json.load(sys.stdin); print($1)"
}

# latency_during LABEL COMMAND…
latency_during() {
    local writer
    rm -f "$work/stop"
    load latency "$work/stop" >"$work/latency" &
    writer=$!
    "${@:2}"
    touch "$work/stop"
    wait $writer
    row "$1: producer's p99, ms" "$(cat "$work/latency")"
}

add_fourth_node() {
    number=4
    mkdir -p "$home/4"
    free_port
    clients+=("127.0.0.1:$port")
    free_port
    peers+=("4@127.0.0.1:$port")
    KLAMM__LISTENERS__PEER__ADVERTISED=127.0.0.1:$port start_node
    address=${clients[3]} await_broker
    until [ "$(balance 'plan["brokers"][-1]["broker_id"] == 4 and plan["brokers"][-1]["replicas"] > 0 and not plan["moving"] and not plan["moves"]')" = True ]; do
        sleep 1
    done
}

# Kafka doesn't balance itself.
stage_join() {
    local native measure
    [ "$system" = klamm ] || return 0
    start_afresh 3
    load fill "$(scaled 1024)"
    native=$(sed -n "s/.* listens on \([^ ]*\) for Klamm's own clients.*/\1/p" "$home/1/log")
    latency_during 'before a fourth node joins' sleep $idle_seconds
    latency_during 'while it gets its share' timed 'it has its share' add_fourth_node
    for measure in size_bytes leaders; do
        row "furthest from the mean afterwards: ${measure%_bytes}, %" "$(balance \
            "(lambda all: round(max(abs(100 * it * len(all) / sum(all) - 100) for it in all), 1))([it['$measure'] for it in plan['brokers']])")"
    done
}

run_system() {
    local stage partitions=${partitions_of[$system]}
    row partitions "$partitions"
    for stage in $stages; do
        "stage_$stage"
    done
}

prepare
fill_once "$python_dir" install_python >&2
run_rounds

cat <<T
- **Systems:** Apache Kafka $kafka_version (KRaft, ${broker_heap[*]}, its defaults) and Klamm $(git describe --always --dirty 2>/dev/null || true)
$(machine_line)
- **Figures:** medians of the values of all rounds ($rounds), with the range in brackets; scale $scale, $(ulimit -n) file descriptors.
$(cat "$work/machine")

$(table)
T
