#!/usr/bin/env bash
# Transactions on three nodes of Klamm and of Apache Kafka, one after the other, with Kafka's Java client
# (benches/TransactionLoad.java). It prints a table in Markdown; what it does meanwhile goes to stderr.
#
#   benches/compare-transactions.sh
#   KLAMM_COMPARE_SCALE=0.3 KLAMM_COMPARE_ROUNDS=2 benches/compare-transactions.sh      a shorter run
#
# It needs a JDK 25 and Maven, which brings Kafka to the user's cache directory.
#
#   KLAMM_BINARY           Klamm's binary, instead of a new release build
#   KLAMM_COMPARE_SCALE    a factor for the counts of records and kills, and for durations
#   KLAMM_COMPARE_ROUNDS   how often each system is started and loaded; a cell is the median of all its values
#   KLAMM_COMPARE_SYSTEMS  which of: klamm kafka klamm-os
#   KLAMM_COMPARE_DIR      where data goes, by default under the target directory; not a memory file system
set -euo pipefail
cd "$(dirname "$0")/.."
. benches/generator.sh

nodes=3
systems=${KLAMM_COMPARE_SYSTEMS:-klamm kafka}

# Records of 1 KiB in one measurement of throughput, and the pairs of measurements in a round.
throughput_records=$(scaled 500000)
throughput_pairs=4
partitions=6
commit_interval_ms=100
# How long a measurement of latency lasts. The first third of its times is warm-up.
latency_ms=$(scaled 20000)
kills=$(scaled 3)

# produce INTERVAL_MS LABEL: sets the rate for this interval. 0 is without transactions.
produce() {
    local before
    before=$(cpu_ticks)
    load produce throughput "$throughput_records" "$1"
    rates[$1]=$(value records_s <<<"$measured")
    row "produce 1 KiB, $2: records/s" "${rates[$1]}"
    row "produce 1 KiB, $2: CPU s per million" "$(awk -v ticks=$(($(cpu_ticks) - before)) -v hz="$(getconf CLK_TCK)" \
        -v records="$throughput_records" 'BEGIN { print ticks / hz / records * 1e6 }')"
    forget_data
}

throughput() {
    local pair rates=() with="a commit each $commit_interval_ms ms" without='without transactions'
    load create throughput $partitions
    load produce throughput "$throughput_records" $commit_interval_ms
    load produce throughput $((throughput_records / 2 + 1)) 0
    forget_data
    for pair in $(seq $throughput_pairs); do
        # Which comes first changes from pair to pair.
        [ $((pair % 2)) = 0 ] || produce 0 "$without"
        produce $commit_interval_ms "$with"
        [ $((pair % 2)) = 1 ] || produce 0 "$without"
        row "produce 1 KiB, $with: % of the rate without" \
            "$(awk -v with="${rates[commit_interval_ms]}" -v without="${rates[0]}" 'BEGIN { print 100 * with / without }')"
    done
}

latencies() {
    local label='consume, produce, commit the offset of one record'
    load copy plain "$latency_ms"
    rows "$label, without a transaction" copy
    load copy transactional "$latency_ms"
    rows "$label, in a transaction" copy
    row "$label, in a transaction: mean, ms" "$(value copy_mean <<<"$measured")"
    load commit "$latency_ms"
    rows 'commit until it is answered' answered
    rows 'commit until read_committed has the record' readable
    rows "commit until the next transaction's first record is acknowledged" next
}

failover() {
    load create failover $nodes
    for _ in $(seq "$kills"); do
        load await-in-sync
        load kill-coordinator failover "${brokers[@]}"
        finish_kill "kill -9 of the coordinator's node until the next commit" commit_ms
    done
}

run_system() {
    local flush=synced
    [ "$system" != klamm-os ] || flush=os
    start_brokers
    start_generator TransactionLoad
    load await-in-sync
    throughput
    latencies
    failover
    stop "$generator_pid"
    generator_pid=
}

prepare
javac -cp "$kafka_lib/*" -d "$work/classes" benches/{Generator,TransactionLoad}.java
run_rounds

cat <<T
- **Systems:** Apache Kafka $kafka_version (KRaft, nodes: $nodes, ${broker_heap[*]}, its defaults) and Klamm $(git describe --always --dirty 2>/dev/null || true)
- **Durability:** Klamm syncs before it acknowledges. Kafka doesn't at its defaults.
$(machine_line)
- **Load:** the Java client $kafka_version, acks=all, three replicas of which two must be in sync. Throughput:
  $throughput_records records to $partitions partitions with batch.size=262144, in $throughput_pairs pairs a round. Latencies: $latency_ms ms of transactions
  of one 100 B record, back to back, with linger.ms=0, without the first third. Kills: $kills a round; the next transaction writes to $nodes partitions,
  and the client has its default back-offs.
- **Figures:** medians of the values of all rounds ($rounds), with the range in brackets; scale $scale, $((($(now_ms) - begin) / 1000)) s. CPU is that of
  the brokers, in seconds per million records.
$(cat "$work/machine")

$(table)
T
