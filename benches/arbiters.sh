#!/usr/bin/env bash
# A broker with one arbiter beside one with two, under the loads of `klamm perf`. It prints a table in Markdown.
#
# On a small machine the generator competes for the cores, so rates say little. The figure is the CPU time of the broker's
# busiest thread, which would limit it if each thread had a core.
#
#   KLAMM_BINARY           the broker, instead of a new release build
#   KLAMM_COMPARE_ROUNDS   how often each load is measured; a cell is the rounds' median
# shellcheck disable=SC2034 # The sourced file reads these variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

systems='1-arbiter 2-arbiters'
records=1000000
connections=4
partitions=8

# The id and the CPU nanoseconds of each thread. Some may end meanwhile.
thread_times() {
    grep -sH '' "/proc/$klamm_pid"/task/*/schedstat | cut -d / -f 5- | cut -d ' ' -f 1 || true
}

# measure LABEL COMMAND OPTION…
measure() {
    local busiest all
    thread_times >"$work/before"
    "$klamm" perf "${@:2}" --bootstrap "$klamm_native" --partitions $partitions >/dev/null
    read -r busiest all < <(thread_times | awk -F : -v records="$records" '
        NR == FNR { before[$1] = $2; next }
        { spent = ($2 - before[$1]) / records / 1000; all += spent; if (spent > busiest) busiest = spent }
        END { print busiest, all }' "$work/before" -)
    row "$1: busiest thread" "$busiest"
    row "$1: all threads" "$all"
}

run_system() {
    # New pages for the page cache would cost whichever broker needs them first.
    KLAMM__ACTORS__ARBITERS=${system%-*} start_klamm "$klamm" "$work/$system"
    brokers=("$klamm_pid")
    measure 'produce 1 KiB' produce --records "$records" --warm-up 0 --record-size 1024 --producers $connections
    measure 'consume 1 KiB, mostly from disk' consume --consumers $connections
    local records=200000
    measure 'one record a request' latency --topic single --records "$records" --warm-up 0 --connections $connections --in-flight 256
}

prepare_klamm
run_rounds "$rounds"
echo "The broker's CPU time per record, in µs:"
echo
table
