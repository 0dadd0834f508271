#!/usr/bin/env bash
# Runs queries in the shapes of Nexmark's, once and continuously, and checks that the results equal DuckDB's. It prints a
# table of their CPU time in Markdown, for some also of Flink's. The name `idle` stands for twenty queries without new records.
#
#   benches/nexmark/run.sh [QUERY…]      by default all, on a million bids; KLAMM_COMPARE_SCALE=0.1 for fewer
#
# KLAMM_BINARY and KLAMM_SQL name builds instead of new ones, and KLAMM_COMPARE_DIR the directory for the data.
# It needs a JDK 25 and Maven.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

copy_jars() {
    mvn -q -B -f benches/nexmark/pom.xml dependency:copy-dependencies -DoutputDirectory="$1"
}

jars=$(cached flink benches/nexmark/pom.xml)
fill_once "$jars" copy_jars
python=$(tests/sql/duckdb/install.sh)
[ -n "${KLAMM_BINARY:-}" ] || cargo build --release --bin klamm >&2
[ -n "${KLAMM_SQL:-}" ] || cargo build --release --package klamm-sql >&2
export KLAMM=${KLAMM_BINARY:-$target/release/klamm} KLAMM_SQL=${KLAMM_SQL:-$target/release/klamm-sql}
mkdir -p "$dir"
work=$(mktemp -d "$dir/run.XXXXXX")
trap 'stop ${klamm_pid:-}; rm -rf "$work"' EXIT
javac -Xlint:all,-path -Werror -cp "$jars/*" -d "$work/classes" benches/nexmark/Flink.java
KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS=0 start_klamm "$KLAMM" "$work/broker"
unset KLAMM_CLIENT_PROFILE
export KLAMM_BOOTSTRAP=$klamm_native KLAMM_REGISTRY=$klamm_http KAFKA=$klamm_kafka FLINK_CLASSPATH="classes:$jars/*"
"$python" -B benches/nexmark/measure.py "$work" "$(scaled 1000000)" "$@"
