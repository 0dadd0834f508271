#!/usr/bin/env bash
# Unmodified tools and libraries of the Kafka world against a broker of Klamm: those of Apache Kafka, kcat, Prometheus,
# Spring Kafka, Debezium, ClickHouse and libraries of several languages, all of which install.sh provides. What a tool
# prints is compared with what is expected, and what it wrote with what Klamm's own clients read.
#
#   tests/kafka/tools.sh                         all of them
#   KLAMM_UPDATE_DOCS=1 tests/kafka/tools.sh     … and writes their table in tests/kafka/CHECKS.md
#   KLAMM_BINARY=FILE tests/kafka/tools.sh       … of this binary, instead of a new build
#
# Seven groups of checks run side by side, since many of them wait. It fails if a check fails, or if the table is of
# other checks than these. What a machine can't run (no Java, no Maven, no kcat, no Go) is skipped, and said.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/kafka/apache.sh

document=tests/kafka/CHECKS.md
section_begin='<!-- tools: made by tests/kafka/tools.sh -->'
section_end='<!-- end of tools -->'
codecs='none gzip snappy lz4 zstd'
# No check takes longer, however busy the machine is.
check_seconds_max=120

klamm_pid=
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# check CLIENT VERSION WHAT COMMAND…: runs a check, and shows what it printed if it fails.
check() {
    local client=$1 version=$2 what=$3 result=works begin rc=0
    shift 3
    begin=$(now_ms)
    # In a condition, the checks' own `set -e` would have no effect.
    set +e
    (
        set -e
        "$@"
    ) >"$work/check.log" 2>&1 </dev/null
    rc=$?
    set -e
    if [ "$rc" != 0 ]; then
        result=fails
        cat "$work/check.log" >&2
    fi
    printf '%s %s: %s (%d ms)\n' "$result" "$client" "$what" $(($(now_ms) - begin))
    echo "| $client | $version | $what | $result |" >>"$work/rows"
}

# skip WHAT REASON
skip() {
    echo "skipped: $1: $2" | tee -a "$work/skipped"
}

# says REGEX…: each is a line of stdin, or a part of one.
says() {
    local text regex missing=0
    text=$(cat)
    for regex; do
        if ! grep -qE -e "$regex" <<<"$text"; then
            echo "not found: $regex"
            missing=1
        fi
    done
    [ $missing = 0 ] || printf 'in: %s\n' "$text"
    return $missing
}

# fails COMMAND…: whether it fails, with its output.
fails() {
    if "$@" 2>&1; then
        echo "this should have failed: $*"
        return 1
    fi
}

# equal WHAT EXPECTED
equal() {
    [ "$1" = "$2" ] || {
        printf 'expected: %s\nbut it is: %s\n' "$2" "$1"
        return 1
    }
}

# The partition's directory.
log_dir() {
    local id
    id=$("$klamm" topic describe "$1" --output json | sed -n 's/^  "id": "\(.*\)",$/\1/p')
    echo "$data/logs/$id-${2:-0}"
}

# end_offset TOPIC: the sum over its partitions.
end_offset() {
    "$klamm" topic describe "$1" --output json | awk '/"end_offset":/ { sum += $2 } END { print sum }'
}

# all_batches_are CODEC TOPIC: in the files of the log. A client that misses an API in ApiVersions
# sends uncompressed, and says nothing.
all_batches_are() {
    local dump
    dump=$("$klamm" log dump "$(log_dir "$2")")
    equal "$(awk '{ for (i = 1; i <= NF; i++) if ($i == "bytes") print $(i + 1) }' <<<"$dump" | sort -u)" \
        "$(sed 's/^none$/uncompressed/' <<<"$1")"
}

. tests/kafka/tools-java.sh
. tests/kafka/tools-groups.sh
. tests/kafka/tools-cluster.sh
. tests/kafka/tools-kcat.sh
. tests/kafka/tools-libraries.sh
. tests/kafka/tools-schemas.sh
. tests/kafka/tools-metrics.sh
. tests/kafka/tools-mirror.sh
. tests/kafka/tools-queues.sh
. tests/kafka/tools-streams.sh
. tests/kafka/tools-client-metrics.sh
. tests/kafka/tools-steady.sh
. tests/kafka/tools-transactions.sh
. tests/kafka/tools-security.sh
. tests/kafka/tools-applications.sh
. tests/kafka/tools-guide.sh
. tests/kafka/tools-settings.sh

tests/kafka/install.sh
klamm=${KLAMM_BINARY:-$target/debug/klamm}
[ -n "${KLAMM_BINARY:-}" ] || cargo build --package klamm --package klamm-harness

# Lines that a text tool could spoil: empty, with spaces around, not ASCII, longer than a buffer.
{
    cat Cargo.lock src/*.rs
    printf '\n  between spaces  \n\ttab\nKlamm: Wasser fällt über Fels, 城\n'
    printf '%020000d\n' 1
} >"$work/lines"
lines=$(wc -l <"$work/lines")

# What the broker says of errors is an error that no tool has seen.
no_error_in_the_log() {
    ! grep -E ' (ERROR|WARN) ' "$work/server.log"
}

# beside NAME COMMAND…: runs checks with a broker and a directory of their own.
beside() {
    local name=$1 lines_file=$work/lines
    shift
    work=$work/$name
    mkdir "$work"
    cp "$lines_file" "$work/lines"
    trap 'stop $prometheus_pid $klamm_pid "${cluster_pids[@]}"' EXIT
    start_klamm "$klamm" "$work"
    data=$work/data
    export KLAMM_BOOTSTRAP=$klamm_native
    "$@"
    no_error_in_the_log || echo 'fails: the broker logged the above' | tee -a "$work/errors"
}

tools_and_kcat() {
    local reason
    [ -n "$java_reason" ] || check_kafkas_tools
    if reason=$(lacks kcat); then
        skip kcat "$reason"
    else
        check_kcat
    fi
}

metrics_and_streams() {
    check_metrics
    [ -n "$java_reason" ] || with_newest_kafka check_streams_groups
    check_client_metrics
}

applications_and_guide() {
    check_applications
    check_guide
    [ -n "$java_reason" ] || with_newest_kafka check_settings
}

libraries_and_cluster() {
    [ -n "$java_reason" ] || check_mirror_maker
    check_libraries
    check_schema_clients
    # Last: from here on, the addresses are those of three nodes.
    [ -n "$java_reason" ] || check_kafkas_cluster_tools
}

if java_reason=$(java_lacks); then
    skip "Kafka's own tools" "$java_reason"
else
    java_reason=
    [ "$class_archive" -nt "$kafka_lib/.complete" ] || (beside classes archive_classes)
fi
(beside tools tools_and_kcat) &
tools=$!
(beside others libraries_and_cluster) &
others=$!
(beside metrics metrics_and_streams) &
metrics=$!
(beside transactions check_transactions) &
transactions=$!
(beside security check_security) &
security=$!
(KLAMM__LOG__CLEANER_BACKOFF_MS=100 KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS=0 \
    KLAMM__REMOTE__URL=$work/bucket KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS=200 beside shapes check_shapes) &
shapes=$!
(beside applications applications_and_guide) &
applications_pid=$!
ended=0
wait $tools || ended=1
wait $others || ended=1
wait $metrics || ended=1
wait $transactions || ended=1
wait $security || ended=1
wait $shapes || ended=1
wait $applications_pid || ended=1

# collect FILE: from all of them.
collect() {
    cat "$work/$1" "$work"/{tools,others,transactions,security,metrics,shapes,applications}/"$1" 2>/dev/null || true
}
collect rows >"$work/all-rows"
passed=$(grep -c ' works |$' "$work/all-rows" || true)
failed=$(($(grep -c ' fails |$' "$work/all-rows" || true) + $(collect errors | wc -l) + ended))
skipped=$(collect skipped | wc -l)

rows_of_the_document() {
    awk -v begin="$section_begin" -v end="$section_end" \
        '$0 == end { exit } is_in && /^\|/ && ++rows > 2; $0 == begin { is_in = 1 }' "$document"
}

# The table with the versions left out, since those of kcat are the machine's.
without_versions() {
    awk -F '|' 'NF == 6 { print $2 "|" $4 "|" $5 }'
}

if [ "$skipped" = 0 ]; then
    if [ "${KLAMM_UPDATE_DOCS:-0}" = 1 ]; then
        {
            awk -v end="$section_begin" '{ print } $0 == end { exit }' "$document"
            printf '\n| Client | Version | What | Result |\n|---|---|---|---|\n'
            cat "$work/all-rows"
            echo
            awk -v begin="$section_end" '$0 == begin { is_after = 1 } is_after' "$document"
        } >"$work/document"
        cat "$work/document" >"$document"
    elif ! diff <(rows_of_the_document | without_versions) \
        <(without_versions <"$work/all-rows"); then
        echo "fails: the table in $document is another one; KLAMM_UPDATE_DOCS=1 $0 writes it"
        failed=$((failed + 1))
    fi
fi

if [ "$skipped" = 0 ]; then
    printf '\n%d passed, %d failed\n' "$passed" "$failed"
else
    printf '\n%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
fi
[ "$failed" = 0 ]
