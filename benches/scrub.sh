#!/usr/bin/env bash
# What scrubbing at its default rate costs a producer: the p99 of single records, without it and with it in turns. The
# scrubber reads the segment that is being written, without a break.
#
#   benches/scrub.sh [ROUNDS]
#
#   KLAMM_BINARY   the broker [default: an optimised build]
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tests/kafka/apache.sh
. tests/kafka/apache.sh

rounds=${1:-7}
declare -A rates=([off]=0 [on]=8388608)

median() {
    sort -n "$1" | sed -n "$(((rounds + 1) / 2))p"
}

klamm=${KLAMM_BINARY:-$target/release/klamm}
[ -n "${KLAMM_BINARY:-}" ] || cargo build --release --bin klamm >&2
work=$(mktemp -d "$target/scrub.XXXXXX")
trap 'stop "${klamm_pid:-}"; rm -rf "$work"' EXIT
start_klamm "$klamm" "$work"
"$klamm" perf produce --bootstrap "$klamm_native" --records 200000 --record-size 1000 --batch-records 16 >/dev/null
stop "$klamm_pid"

for round in $(seq "$rounds"); do
    for mode in off on; do
        rm "$work/server.log"
        KLAMM__LOG__SCRUB_INTERVAL_MS=100 KLAMM__LOG__SCRUB_BYTES_PER_SECOND=${rates[$mode]} start_klamm "$klamm" "$work"
        p99=$("$klamm" perf latency --bootstrap "$klamm_native" --records 10000 --rate 1000 --output json |
            awk '/"p99_us"/ && !seen++ { print $2 + 0 }')
        scrubbed=$(curl -sf "$klamm_http/metrics" | sed -n 's/^klamm_scrubbed_bytes_total //p')
        stop "$klamm_pid"
        echo "round $round, scrubbing $mode: p99 $p99 µs, $((scrubbed >> 20)) MiB scrubbed" >&2
        echo "$p99" >>"$work/$mode"
    done
done
off=$(median "$work/off") on=$(median "$work/on")
echo "median p99: $off µs without scrubbing, $on µs with it ($((100 * on / off)) %)"
