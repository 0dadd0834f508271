#!/usr/bin/env bash
# How long a test waits for `klamm dev` and for Apache Kafka: from their start until a group has read a first record.
# It prints a table in Markdown.
#
# It needs Linux, Python, a JDK 25 and Maven. KLAMM_BINARY and KLAMM_COMPARE_ROUNDS are as in compare-kafka.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
kafka_pom=benches/pom.xml
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

comparison=compare-start
systems='klamm kafka'
idle_seconds=2

await_broker() {
    wait_until "$start_seconds_max" "${brokers[number - 1]}" "$home/$number/log" listens "$address"
}

# Like start_brokers. It also sets measured to the nodes' processes.
start_system() {
    local began
    if [ "$system" = kafka ]; then
        kafka_options=(--override "offsets.topic.num.partitions=$nodes")
        start_brokers
        measured=("${brokers[@]}")
        return
    fi
    began=$(now_ms)
    exec 3< <(TMPDIR=$work exec "$klamm" dev --nodes "$nodes")
    brokers=($!)
    address=$(sed -n "/KAFKA_BOOTSTRAP_SERVERS/ { s/.*='\(.*\)'/\1/p; q }" <&3)
    start_ms=$(($(now_ms) - began))
    read -ra measured <"/proc/$!/task/$!/children" || true
}

# memory FIELD: of the first node, in MiB.
memory() {
    awk -v field="$1:" '$1 == field { print $2 / 1024 }' "/proc/${measured[0]}/status"
}

# measure NODES LABEL
measure() {
    local client_ms
    nodes=$1
    start_system
    echo "$address" >&"${client[1]}"
    read -r client_ms <&"${client[0]}"
    row "$2: from the start to a record that a group has read, ms" $((start_ms + client_ms))
    if [ "$nodes" = 1 ]; then
        sleep $idle_seconds
        row "$2: anonymous memory when idle afterwards, MiB" "$(memory RssAnon)"
        row "$2: the same with the mapped pages of its program, MiB" "$(memory VmRSS)"
    fi
    stop "${brokers[@]}"
    rm -rf "${work:?}/$system"
}

prepare
fill_once "$python_dir" install_python
coproc client { "$python" benches/start/first_record.py; }
# Round 0 warms the page cache.
for round in $(seq 0 "$rounds"); do
    [ "$round" = 0 ] && results=/dev/null || results=
    for system in $systems; do
        measure 1 'one node'
        measure 3 'three nodes'
    done
done
table
