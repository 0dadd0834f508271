#!/usr/bin/env bash
# The same jobs in klamm-streams and in Kafka Streams with exactly_once_v2, each on one node of Klamm. It prints a table in
# Markdown; what it does meanwhile goes to stderr.
#
#   benches/compare-streams.sh
#   KLAMM_COMPARE_SCALE=0.3 KLAMM_COMPARE_ROUNDS=1 benches/compare-streams.sh      a shorter run
#
# It needs a JDK 25 and Maven, and has the variables of compare-transactions.sh. The systems are klamm and java-streams.
# KLAMM_STREAM_JOBS names a build of benches/stream-jobs instead of a new one.
# shellcheck disable=SC2034 # side-by-side.sh reads these variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

systems=${KLAMM_COMPARE_SYSTEMS:-klamm java-streams}
nodes=1 flush=synced
# The first two only warm the JVM up.
repetitions=5
# As in load.rs.
customers=100000
large_rows=$(scaled 1048576)
jars=$(cached examples examples/support/pom.xml)
jobs=${KLAMM_STREAM_JOBS:-$target/release/examples/stream-jobs}

copy_jars() {
    mvn -q -B -f examples/support/pom.xml dependency:copy-dependencies -DoutputDirectory="$1"
}

await_broker() {
    wait_until "$start_seconds_max" "${brokers[0]}" /dev/null grep -qs ' listens on ' "$home/1/log"
}

# start_job JOB
start_job() {
    if [ "$system" = klamm ]; then
        "$jobs" run "$1" "$home/state" >&2 &
    else
        java -Xmx1G "${jvm_options[@]}" -cp "$work/classes:$jars/*" Jobs "$address" "$1" "$home/state" >&2 &
    fi
    job_pid=$!
}

job_ticks() {
    sed 's/.*) //' "/proc/$job_pid/stat" | awk '{ print $12 + $13 }'
}

# memory LABEL
memory() {
    row "$1: peak memory, MiB" "$(awk '/^VmHWM/ { print $2 / 1024 }' "/proc/$job_pid/status")"
}

# throughput LABEL JOB RECORDS
throughput() {
    local records=$3 repetition own broker
    start_job "$2"
    for repetition in $(seq $repetitions); do
        own=$(job_ticks) broker=$(cpu_ticks)
        "$jobs" load "$2" $((repetition * records)) "$records"
        own=$(($(job_ticks) - own)) broker=$(($(cpu_ticks) - broker))
        forget_data
        [ "$repetition" -gt 2 ] || continue
        row "$1: records per CPU second of the application" $((records * $(getconf CLK_TCK) / own))
        row "$1: the same with the broker" $((records * $(getconf CLK_TCK) / (own + broker)))
    done
    memory "$1"
}

# latency LABEL JOB
latency() {
    local figures
    figures=$("$jobs" latency "$2" "$(scaled 10000)")
    row "$1: record to result, median, ms" "$(value p50_ms <<<"$figures")"
    row "$1: record to result, p99, ms" "$(value p99_ms <<<"$figures")"
}

# The results of these payments show that each partition of the table is up to date.
await_table() {
    "$jobs" load join 0 100
}

large_state() {
    local rows written=0 began
    for rows in $((large_rows / 10)) "$large_rows"; do
        "$jobs" rows 1024 $((customers + written)) $((rows - written))
        written=$rows
        await_table
        memory "$((rows / 1024)) MiB of state"
    done
    stop "$job_pid"
    rm -r "$home/state"
    sync
    began=$(now_ms)
    start_job join
    await_table
    row "$((rows / 1024)) MiB of state: start without it until the first results, ms" $(($(now_ms) - began))
    memory "$((rows / 1024)) MiB of state, restored"
}

run_system() {
    local topic
    start_brokers
    KLAMM_BOOTSTRAP=$(sed -n 's/.* listens on \([^ ]*\) .*/\1/p' "$home/1/log")
    export KLAMM_BOOTSTRAP
    for topic in {words,window,join}-{in,out} customers; do
        "$klamm" topic create "$topic" --partitions 3 >/dev/null
    done
    throughput 'word count' words "$(scaled 200000)"
    latency 'word count' words
    stop "$job_pid"
    throughput 'one-minute window' window "$(scaled 500000)"
    stop "$job_pid"
    "$jobs" rows 40 0 $customers
    throughput 'stream-table join' join "$(scaled 500000)"
    latency 'stream-table join' join
    large_state
    stop "$job_pid"
}

prepare
trap 'stop ${job_pid:-} "${brokers[@]}"; rm -rf "$work"' EXIT
[ -n "${KLAMM_STREAM_JOBS:-}" ] || cargo build --release --package klamm-streams --example stream-jobs >&2
fill_once "$jars" copy_jars >&2
javac -Xlint:all,-path -Werror -cp "$jars/*" -d "$work/classes" benches/stream-jobs/Jobs.java
run_rounds "$rounds"
machine_line
cat "$work/machine"
echo
table
