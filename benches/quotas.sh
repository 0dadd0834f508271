#!/usr/bin/env bash
# How closely a broker keeps quotas: clients that want more get 10 seconds' worth. It prints a table in Markdown; what
# it does meanwhile goes to stderr.
#
#   benches/quotas.sh
#
#   KLAMM_BINARY        the broker [default: an optimised build]
#   KLAMM_KAFKA_LOAD    the binary of benches/kafka-load [default: an optimised build]
#   KLAMM_QUOTA_BYTES   the byte rates [default: 20000000]
set -euo pipefail
cd "$(dirname "$0")/.."
. benches/side-by-side.sh

byte_rate=${KLAMM_QUOTA_BYTES:-20000000}
connection_rate=50
seconds=10
# So large that the headers, which count for a quota too, hardly matter.
size=10000
records=$((byte_rate * seconds / size))
partitions=4

# result LABEL QUOTA AMOUNT SECONDS
result() {
    awk -v label="$1" -v quota="$2" -v amount="$3" -v seconds="$4" 'BEGIN {
        printf "| %s | %d | %.*f | %+.1f %% |\n", label, quota, quota < 1000, amount / seconds, (amount / seconds / quota - 1) * 100
    }' | tee -a "$work/table" >&2
}

# librdkafka LABEL COMMAND ARGUMENT…
librdkafka() {
    local took
    took=$("$load" "$2" --bootstrap "$klamm_kafka" --topic librdkafka --records $records "${@:3}" | value seconds)
    result "librdkafka, $1: bytes/s" "$byte_rate" $((records * size)) "$took"
}

# perf LABEL COMMAND ARGUMENT…
perf() {
    local took
    took=$("$klamm" perf "${@:2}" --bootstrap "$klamm_native" --partitions $partitions --output json |
        sed -n 's/^  "seconds": \([0-9.]*\).*/\1/p')
    result "\`klamm perf\`, $1: bytes/s" "$byte_rate" $((records * size)) "$took"
}

# One after the other, each until it has the answer to an ApiVersions request.
connections() {
    local begin count=$((connection_rate * seconds))
    begin=$(now_ms)
    for _ in $(seq $count); do
        exec 3<>"/dev/tcp/${klamm_kafka%:*}/${klamm_kafka#*:}"
        printf '\0\0\0\x0a\0\x12\0\0\0\0\0\x01\xff\xff' >&3
        LC_ALL=C read -r -N 1 -t 5 -u 3
        exec 3<&-
    done
    result 'new connections/s' $connection_rate $count "$(($(now_ms) - begin))e-3"
}

klamm=${KLAMM_BINARY:-$target/release/klamm}
[ -n "${KLAMM_BINARY:-}" ] || cargo build --release --bin klamm >&2
load=${KLAMM_KAFKA_LOAD:-$(cargo bench -p klamm-kafka-load --no-run 2>&1 | sed -n 's/.*Executable.*(\(.*\))$/\1/p')}
[ -x "$load" ] || {
    say 'kafka_load could not be built: cargo bench -p klamm-kafka-load --no-run says why'
    exit 1
}
mkdir -p "$dir"
work=$(mktemp -d "$dir/run.XXXXXX")
trap 'stop ${klamm_pid:-}; rm -rf "$work"' EXIT
load_average=$(cut -d ' ' -f 1 /proc/loadavg)
start_klamm "$klamm" "$work"

"$load" create --bootstrap "$klamm_kafka" --topic librdkafka --partitions $partitions >/dev/null
"$klamm" quota set --bootstrap "$klamm_native" --user ANONYMOUS --produce "$byte_rate" --consume "$byte_rate" >&2
# A batch is a hundredth of what the quota gives in a second: the time ends with the last answer, before its pause.
batch_records=$(((byte_rate / 100 + size - 1) / size))
# So many are in flight that a slow sync leaves no part of the quota unused.
writing=(--records $records --record-size $size --batch-records $batch_records --in-flight 100 --warm-up 0)
librdkafka produce produce --size $size --set batch.num.messages=$batch_records
librdkafka consume consume
perf produce produce "${writing[@]}"
perf consume consume
perf 'produce, 4 connections' produce "${writing[@]}" --topic shared --producers 4
perf 'consume, 4 connections' consume --topic shared --consumers 4
perf 'produce, acks=0' produce "${writing[@]}" --topic unacknowledged --acks 0
"$klamm" quota set --bootstrap "$klamm_native" --ip 127.0.0.1 --connections $connection_rate >&2
connections

cat <<T
- **System:** one node of Klamm $(git describe --always --dirty 2>/dev/null || true), with quotas for one user and for one address.
$(machine_line)
- **Load:** as fast as the broker allows, for about $seconds s, with records of $size bytes in $partitions partitions. The clients measure the time.

| | Quota | Mean | Difference |
|---|---|---|---|
$(cat "$work/table")
T
