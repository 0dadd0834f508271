#!/usr/bin/env bash
# Share groups on Klamm and on Apache Kafka, one after the other, with Java's share consumer. It prints a table in Markdown.
#
#   benches/queues/run.sh [STAGE…]      which of: loads failover delays backlog worker
#
# It needs Linux, a JDK 25 and Maven, and has the variables of compare-transactions.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=benches/generator.sh
. benches/generator.sh

comparison=compare-queues
stages=${*:-loads failover delays backlog worker}
systems=${KLAMM_COMPARE_SYSTEMS:-klamm kafka}

batched_records=$(scaled 1000000)
single_records=$(scaled 200000)
# No measurement of a rate takes longer, so this is also how long a record is held at most.
drain_ms=$(scaled 25000)
latency_records=$(scaled 30000)
kills=$(scaled 3)
jobs=$(scaled 10000)
delayed_records=$(scaled 1000000)
# Long enough to write and read them all.
delay_ms=$((10000 + delayed_records / 50))

# drain LABEL RECORDS: sets rate.
drain() {
    local before
    load fill "$2" 1024
    before=$(cpu_ticks)
    load drain "$drain_ms"
    row "$1: CPU s per million" "$(awk -v ticks=$(($(cpu_ticks) - before)) -v hz="$(getconf CLK_TCK)" \
        -v records="$(value records <<<"$measured")" 'BEGIN { if (records) print ticks / hz / records * 1e6 }')"
    rate=$(value records_s <<<"$measured")
    row "$1: records/s" "$rate"
    load leave
    forget_data
}

rates() {
    load join 1 32 single
    drain '32 consumers, one record for each poll and commit' "$single_records"
    load join 1 8 batched
    drain '8 consumers' "$batched_records"
}

loads() {
    local unhindered label='8 consumers while one record is held'
    say 'warming up'
    results=/dev/null rates
    say measuring
    rates
    unhindered=$rate
    load join 1 8 batched
    load hold
    drain "$label" "$batched_records"
    [ "$unhindered" = 0 ] || row "$label: % of the rate without" $((100 * rate / unhindered))
    load join 1 1 batched
    load trickle "$latency_records"
    load lateness
    rows '1,000 records/s, from producer to consumer' late
}

failover() {
    for _ in $(seq "$kills"); do
        load join 1 1 single
        load fill 10000 100
        load await-in-sync
        load kill-leader "${brokers[@]}"
        finish_kill 'three nodes, kill -9 of the leader until deliveries resume' pause_ms
        load leave
        load await-in-sync
    done
}

memory_kib() {
    awk '/^RssAnon:/ { print $2 }' "/proc/${brokers[0]}/status"
}

delays() {
    local before
    load join 10 1 delayed
    load fill-delayed "$delayed_records" $delay_ms
    before=$(memory_kib)
    load await-read
    row 'delayed records: bytes of memory each' $((($(memory_kib) - before) * 1024 / delayed_records))
    load lateness
    rows 'delayed records, from due to delivered' late
}

backlog() {
    local label='behind a million delayed records in one partition'
    load join 1 1 delayed
    load fill-delayed "$delayed_records" 3600000
    load await-read
    row "$label: reading past all of them, ms" "$(value read_ms <<<"$measured")"
    load trickle "$latency_records"
    load lateness
    rows "$label: from producer to consumer" late
}

# job_rate LABEL COMMAND…: the command runs all jobs. The first run is the warm-up.
job_rate() {
    local start
    seq "$jobs" >"$work/jobs"
    for _ in 1 2; do
        start=$(now_ms)
        "${@:2}" <"$work/jobs"
    done
    row "$1: jobs/s" $((1000 * jobs / ($(now_ms) - start)))
}

worker() (
    KLAMM_BOOTSTRAP=$(sed -n 's/.* listens on \([^ ]*\) for Klamm.*/\1/p' "$home/1/log")
    export KLAMM_BOOTSTRAP
    "$klamm" topic create jobs --partitions 1 >/dev/null
    seq $((2 * jobs)) | "$klamm" produce jobs 2>/dev/null
    job_rate 'klamm queue work -P 8 -- true' "$klamm" queue work jobs -P 8 -n "$jobs" -- true
    job_rate 'xargs -P 8 -n 1 true' xargs -P 8 -n 1 true
)

# Each stage has new nodes.
run_system() {
    local stage flush=synced
    [ "$system" != klamm-os ] || flush=os
    for stage in $stages; do
        [[ $stage = @(loads|failover) || $system = klamm* ]] || continue
        nodes=1
        [ "$stage" != failover ] || nodes=3
        start_brokers
        start_generator QueueLoad
        load await-in-sync
        "$stage"
        stop "$generator_pid" "${brokers[@]}"
        generator_pid='' brokers=()
        rm -rf "$home"
    done
}

for stage in $stages; do
    if [[ ! $stage =~ ^(loads|failover|delays|backlog|worker)$ ]]; then
        say "there is no stage $stage, only loads, failover, delays, backlog and worker"
        exit 2
    fi
done
prepare
javac -cp "$kafka_lib/*" -d "$work/classes" benches/Generator.java benches/queues/*.java
run_rounds "$rounds"

cat <<T
- **Systems:** Apache Kafka $kafka_version (KRaft, ${broker_heap[*]}, its defaults) and Klamm $(git describe --always --dirty 2>/dev/null || true)
- **Durability:** Klamm syncs before it confirms a record or an acknowledgement. Kafka doesn't at its defaults.
$(machine_line)
- **Load:** the Java client $kafka_version with implicit acknowledgements, on one node and one partition unless noted.
- **Rates:** after a warm-up of the same size, consumers that have joined work through $batched_records records of 1 KiB
  ($single_records if one at a time), for at most $drain_ms ms. The held record stays locked all that time.
- **Latency:** $latency_records records of 100 B with linger.ms=0 to one consumer, without the first third.
- **Kills:** $kills a round, while one consumer takes one record at a time.
- **Delays:** $delayed_records records of 100 B in ten partitions, due in their order at 10,000 a second, without the first third.
  Memory is how much the broker's anonymous resident set grows while it reads them, including its cache of batches.
- **Backlog:** as many records in one partition, due in an hour. One consumer then gets the load of the latency's row.
- **Worker:** $jobs jobs in one partition, after as many to warm up.
- **Figures:** medians of the values of all rounds ($rounds), with the range in brackets; scale $scale, $((($(now_ms) - begin) / 1000)) s. CPU is that of
  the broker, in seconds per million records.
$(cat "$work/machine")

$(table)
T
