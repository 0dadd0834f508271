#!/usr/bin/env bash
# `klamm sql` over a topic beside DuckDB over the same JSON in a file, and COPY beside `klamm consume`. It prints tables in
# Markdown; what it does meanwhile goes to stderr. It needs 4 GB on the disk, and in the page cache.
#
#   benches/compare-sql.sh
#   KLAMM_COMPARE_SCALE=0.1 KLAMM_COMPARE_ROUNDS=1 benches/compare-sql.sh      a shorter run
#
# KLAMM_BINARY and KLAMM_SQL name builds instead of new ones, and KLAMM_COMPARE_DIR the directory for the data.
# shellcheck disable=SC2034 # side-by-side.sh reads these variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

systems='klamm duckdb'
records=$(scaled 10000000)
users=10000

# duckdb STATEMENT: prints its rows as CSV, and writes its time, without Python's start, to $work/ms.
duckdb() {
    (cd "$work" && "$python" - "$1") <<'END'
import pathlib, sys, time, duckdb
database = duckdb.connect(config={"autoinstall_known_extensions": False})
database.execute("SET enable_progress_bar = false")
began = time.monotonic()
rows = database.execute(sys.argv[1]).fetchall()
pathlib.Path("ms").write_text(str((time.monotonic() - began) * 1000))
for row in rows:
    print(*row, sep=",")
END
}

# sql STATEMENT: the same for Klamm, whose time includes the program's start.
sql() {
    local began
    began=$(now_ms)
    "$klamm" sql --output csv "$1" | tail -n +2
    echo $(($(now_ms) - began)) >"$work/ms"
}

# fill TOPIC QUERY: writes DuckDB's result to TOPIC.json and to the topic.
fill() {
    duckdb "COPY ($2) TO '$1.json'" >/dev/null
    "$klamm" topic create "$1" --partitions 4 >&2
    "$klamm" produce "$1" "$work/$1.json" >&2
}

# requests COUNT: a query for records of 200 bytes on average.
requests() {
    echo "SELECT 10000000 + i AS id, 1767225600000 + i AS time, 'service-' || hash(i) % 100 AS service,
        if(hash(i + 1) % 10 = 0, 'ERROR', 'INFO') AS level, hash(i + 2) % $users AS user_id, hash(i + 3) % 1000 AS took,
        '/api/orders/' || hash(i + 4) % 100000 AS path, 'the request has been answered, trace ' || hash(i + 5) AS message
        FROM range($1) AS numbers (i)"
}

# scan LABEL QUERY: round 0 warms the page cache.
scan() {
    local round order=(klamm duckdb)
    for round in $(seq 0 "$rounds"); do
        for system in "${order[@]}"; do
            case $system in
            klamm) sql "$2" ;;
            duckdb) duckdb "${2/FROM requests/FROM \'requests.json\'}" ;;
            esac >"$work/$system.csv"
            [ "$round" = 0 ] || row "$1 over $records records, ms" "$(cat "$work/ms")"
        done
        diff "$work/klamm.csv" "$work/duckdb.csv" >&2
        order=("${order[1]}" "${order[0]}")
    done
}

# export_all LABEL COMMAND…
export_all() {
    local began
    began=$(now_ms)
    "${@:2}" >/dev/null
    system=klamm row "$1, ms" $(($(now_ms) - began))
}

exports() {
    local results=$work/exports systems=klamm copy
    free_port
    "$KLAMM_SQL" serve --postgres "$port" --state-dir "$work/state" &
    worker=$!
    copy=(psql --no-psqlrc --host 127.0.0.1 --port "$port" --command)
    until "${copy[@]}" 'SELECT 1' &>/dev/null; do
        kill -0 $worker
        sleep 0.1
    done
    for _ in $(seq "$rounds"); do
        export_all "klamm consume of $records records" "$klamm" consume requests
        export_all 'COPY to psql, as text' "${copy[@]}" 'COPY requests TO STDOUT'
        export_all 'COPY to psql, binary' "${copy[@]}" 'COPY requests TO STDOUT BINARY'
    done
    system=klamm row "The worker's peak memory, MiB" "$(awk '/VmHWM/ { print $2 / 1024 }' /proc/$worker/status)"
    table
}

tests/connect/servers/postgresql.sh install
python=$(tests/sql/duckdb/install.sh)
[ -n "${KLAMM_BINARY:-}" ] || cargo build --release --bin klamm >&2
[ -n "${KLAMM_SQL:-}" ] || cargo build --release --package klamm-sql >&2
klamm=${KLAMM_BINARY:-$target/release/klamm}
mkdir -p "$dir"
work=$(mktemp -d "$dir/run.XXXXXX")
trap 'stop ${worker:-}; stop ${klamm_pid:-}; rm -rf "$work"' EXIT
load_average=$(cut -d ' ' -f 1 /proc/loadavg)
KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS=0 start_klamm "$klamm" "$work/broker"
unset KLAMM_CLIENT_PROFILE
export KLAMM_SQL=${KLAMM_SQL:-$target/release/klamm-sql} KLAMM_BOOTSTRAP=$klamm_native KLAMM_REGISTRY=$klamm_http

fill requests "$(requests "$records")"
sync "$work/requests.json"
scan 'GROUP BY' 'SELECT service, count(*), sum(took) FROM requests GROUP BY service ORDER BY service'
scan 'count(*)' 'SELECT count(*) FROM requests'

machine_line
echo "- **Data:** $(($(stat -c %s "$work/requests.json") / records)) bytes a record. DuckDB $(duckdb 'SELECT version()')"
echo
table
echo
exports
