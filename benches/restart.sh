#!/usr/bin/env bash
# How long three nodes that were killed together take until all partitions have leaders and are in sync. The binaries
# take turns. It uses the ports of scripts/cluster.
#
#   benches/restart.sh BINARY…
#
#   KLAMM_ROUNDS       [default: 7]
#   KLAMM_PARTITIONS   [default: 100]
set -euo pipefail
mapfile -t binaries < <(realpath "${@:?name the binaries to compare}")
cd "$(dirname "$0")/.."

rounds=${KLAMM_ROUNDS:-7}
work=$(mktemp -d)
export KLAMM KLAMM_CLUSTER_DIR=$work/cluster KLAMM_BOOTSTRAP=127.0.0.1:7071,127.0.0.1:7072,127.0.0.1:7073
trap 'kill_all; rm -rf "$work"' EXIT

start() {
    scripts/cluster start >/dev/null
    until "$KLAMM" cluster status --check >/dev/null 2>&1; do sleep 0.02; done
}

# Paused first, so that none of them takes over from another.
kill_all() {
    for signal in STOP KILL; do
        for node in 1 2 3; do scripts/cluster kill $node $signal >/dev/null 2>&1 || true; done
    done
}

for _ in $(seq "$rounds"); do
    for n in "${!binaries[@]}"; do
        KLAMM=${binaries[n]}
        rm -rf "$KLAMM_CLUSTER_DIR"
        start
        "$KLAMM" topic create orders --partitions "${KLAMM_PARTITIONS:-100}" >/dev/null
        seq 100000 | sed 's/.*/&:&/' | "$KLAMM" produce orders --key-separator : 2>/dev/null
        kill_all
        began=$(date +%s%3N)
        start
        echo $(($(date +%s%3N) - began)) >>"$work/times-$n"
        kill_all
    done
done
for n in "${!binaries[@]}"; do
    mapfile -t times < <(sort -n "$work/times-$n")
    echo "${binaries[n]}: ${times[rounds / 2]} ms (${times[0]} to ${times[-1]})"
done
