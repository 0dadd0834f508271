#!/usr/bin/env bash
# Times look-ups by key with pgbench, in a continuous table and in a table of PostgreSQL. Both have a million rows;
# KLAMM_COMPARE_SCALE=0.1 gives fewer. It prints a table in Markdown.
#
# KLAMM_BINARY and KLAMM_SQL name builds instead of new ones.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

rows=$(scaled 1000000)
postgresql=tests/connect/servers/postgresql.sh
export PGHOST=127.0.0.1 PGUSER=postgres PGPASSWORD=secret

# measure NAME PORT: the first run warms up.
measure() {
    local seconds
    for seconds in 5 10; do
        rm -f "$work"/times.*
        pgbench --port "$2" --no-vacuum --protocol prepared --time $seconds --log --log-prefix "$work/times" --file - >&2 <<END
\\set id random(1, $rows)
SELECT total FROM totals WHERE id = :id \\gset
END
    done
    sort -nk 3 "$work"/times.* | awk -v name="$1" '{ ms[NR] = $3 / 1000 }
        END { printf "| %s | %.2f | %.2f |\n", name, ms[int(NR / 2)], ms[int(NR * 0.99)] }'
}

updates() {
    while printf '{"id":%d,"n":1}\n' $((RANDOM % rows + 1)); do sleep 0.01; done
}

$postgresql install
[ -n "${KLAMM_BINARY:-}" ] || cargo build --release --bin klamm >&2
[ -n "${KLAMM_SQL:-}" ] || cargo build --release --package klamm-sql >&2
export KLAMM=${KLAMM_BINARY:-$target/release/klamm} KLAMM_SQL=${KLAMM_SQL:-$target/release/klamm-sql}
work=$(mktemp -d)
trap 'stop ${writer:-} ${worker:-} ${database:-}; stop ${klamm_pid:-}; rm -rf "$work"' EXIT
# As root, PostgreSQL runs as another user.
chmod 711 "$work"
mkdir "$work/postgresql"
$postgresql init "$work/postgresql"
free_port && database_port=$port
$postgresql run "$work/postgresql" "$database_port" >"$work/postgresql.log" 2>&1 &
database=$!

start_klamm "$KLAMM" "$work/broker"
unset KLAMM_CLIENT_PROFILE
export KLAMM_BOOTSTRAP=$klamm_native KLAMM_REGISTRY=$klamm_http
"$KLAMM" topic create events --partitions 4 >&2
seq -f '{"id":%.0f,"n":1}' "$rows" | "$KLAMM" produce events
"$KLAMM_SQL" 'CREATE TABLE totals AS SELECT id, sum(n) AS total FROM events GROUP BY id'
free_port
"$KLAMM_SQL" serve --postgres "$port" --state-dir "$work/state" &
worker=$!
until [ "$(psql -XAtp "$port" -c 'SELECT count(*) FROM totals' 2>/dev/null)" = "$rows" ]; do
    kill -0 $worker
    sleep 1
done
psql -Xqp "$database_port" -c "CREATE TABLE totals (id bigint PRIMARY KEY, total bigint);
    INSERT INTO totals SELECT generate_series(1, $rows), 1"

printf '| | Median, ms | p99, ms |\n|---|---|---|\n'
measure PostgreSQL "$database_port"
measure Klamm "$port"
updates | "$KLAMM" produce events &
writer=$!
measure 'Klamm, while the table changes' "$port"
