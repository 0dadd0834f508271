#!/usr/bin/env bash
# What an exact copy of PostgreSQL's tables costs: the flow of changes, a new copy after a migration, and verify. It prints
# a table in Markdown.
#
#   benches/postgres-copy.sh
#
# KLAMM is the binary, which is built if it isn't given. KLAMM_ROWS is the size of the large table, a million by default.
# The bytes on the wire are all that cross the loopback interface meanwhile, so nothing else should use it.
set -euo pipefail
script=$(realpath "$0")
cd "$(dirname "$script")/.."
# shellcheck source=examples/support/example.sh
. examples/support/example.sh
read_options "$@"

postgresql=tests/connect/servers/postgresql.sh
rows=${KLAMM_ROWS:-1000000}
transactions=200
rows_per_transaction=1000
rounds=3
step_seconds_max=1800
columns='id bigserial PRIMARY KEY, customer int, total numeric(10, 2), note text, at timestamptz DEFAULT now()'
values='(customer, total, note) SELECT 7, 19.99, md5(random()::text)'

# sql DATABASE STATEMENTS
sql() {
    $postgresql psql "$database_port" --dbname "$1" --command "$2"
}

is_up() {
    sql postgres 'SELECT 1' &>/dev/null
}

now_ms() {
    date +%s%3N
}

# start_source NAME TABLES OPTION…
start_source() {
    "$KLAMM" connect apply examples/migrations/source.json --set "name=$1" --set "topic.prefix=$1" --set "slot.name=$1" \
        --set "table.include.list=$2" --set "database.port=$database_port" "${@:3}" >&2
}

end_offset() {
    "$KLAMM" topic describe "$1" --output json 2>/dev/null | awk '/"end_offset":/ { sum += $2 } END { print sum + 0 }'
}

# reaches TOPIC OFFSET
reaches() {
    [ "$(end_offset "$1")" -ge "$2" ]
}

# insert_rate SOURCE: the records a second that a stream of inserts into its small table gives.
insert_rate() {
    local topic=$1.public.$1 began goal
    goal=$(($(end_offset "$topic") + transactions * rows_per_transaction)) began=$(now_ms)
    sql bank "DO \$\$ BEGIN FOR n IN 1..$transactions LOOP
        INSERT INTO $1 $values FROM generate_series(1, $rows_per_transaction); COMMIT; END LOOP; END \$\$"
    await 'the inserts' reaches "$topic" $goal
    echo $((transactions * rows_per_transaction * 1000 / ($(now_ms) - began)))
}

# has_last_row CONDITION: whether the copy's last row meets it.
has_last_row() {
    [ "$(sql reports "SELECT $1 FROM exact_public_large WHERE id = $rows" 2>/dev/null)" = t ]
}

# await_copy CONDITION: asks rarely, since each question starts a process of the server.
await_copy() {
    until has_last_row "$1"; do
        [ $SECONDS -lt $step_seconds_max ] || fail "the copy isn't complete"
        sleep 1
    done
}

loopback_bytes() {
    awk '$1 == "lo:" { print $2 }' /proc/net/dev
}

peak_mib() {
    awk '$1 == "VmHWM:" { print int($2 / 1024) }' "/proc/$(pgrep --parent "$dev_pid" --oldest)/status"
}

median() {
    printf '%s\n' "$@" | sort -n | sed -n "$((($# + 1) / 2))p"
}

$postgresql install
build_klamm >&2
work=$(mktemp -d)
trap clean_up EXIT
chmod 711 "$work"
mkdir "$work/postgresql"
$postgresql init "$work/postgresql"
free_port && database_port=$port
$postgresql run "$work/postgresql" "$database_port" >>"$work/postgresql.log" 2>&1 &
pids[postgresql]=$!
await 'PostgreSQL to start' is_up
start_dev

sql postgres 'CREATE DATABASE bank'
sql postgres 'CREATE DATABASE reports'
sql bank "
    CREATE TABLE large ($columns); INSERT INTO large $values FROM generate_series(1, $rows);
    CREATE TABLE plain ($columns); INSERT INTO plain $values; CREATE PUBLICATION plain FOR TABLE plain;
    CREATE TABLE exact ($columns); INSERT INTO exact $values; CREATE PUBLICATION exact FOR TABLE exact, large"
start_source plain public.plain --set publication.name=plain --set klamm.exact=false
start_source exact public.exact,public.large --set publication.name=exact
"$KLAMM" connect apply examples/migrations/sink.json --set 'topics.regex=exact\.public\.large' \
    --set "connection.url=jdbc:postgresql://127.0.0.1:$database_port/reports" >&2
await_copy true
echo '| | |'
echo '|---|---|'

# The first run warms the servers up.
"$KLAMM" connect verify bank-sink >&2
began=$(now_ms) bytes=$(loopback_bytes)
"$KLAMM" connect verify bank-sink >&2
echo "| verify, all rows equal: ms | $(($(now_ms) - began)) |"
echo "| verify: kB on the wire | $((($(loopback_bytes) - bytes) / 1000)) |"
echo "| the table as text: kB | $(sql bank 'SELECT sum(length(large::text)) / 1000 FROM large') |"

plain=() exact=()
for _ in $(seq $rounds); do
    plain+=("$(insert_rate plain)") exact+=("$(insert_rate exact)")
done
echo "| inserts with \`klamm.exact=false\`: records/s | $(median "${plain[@]}") |"
echo "| inserts with \`klamm.exact=true\`: records/s | $(median "${exact[@]}") |"

# The sink would take the cores that the measurement needs.
"$KLAMM" connect pause bank-sink >&2
goal=$(($(end_offset exact.public.large) + rows))
sql bank 'ALTER TABLE large ADD token uuid DEFAULT gen_random_uuid()'
began=$(now_ms)
await 'the new copy to begin' reaches exact.public.large $((goal - rows + 1))
echo "| the same while the large table is copied again: records/s | $(insert_rate exact) |"
await 'the new copy' reaches exact.public.large $goal
echo "| that copy, with the search for lost rows: ms | $(($(now_ms) - began)) |"
"$KLAMM" connect resume bank-sink >&2
await_copy 'token IS NOT NULL'
"$KLAMM" connect verify bank-sink >&2
echo "| peak memory of the node, MiB | $(peak_mib) |"
