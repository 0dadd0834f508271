#!/usr/bin/env bash
# The same connectors in Klamm and in a worker of Kafka Connect, which writes to a broker of Klamm. It prints a table in
# Markdown; what it does meanwhile goes to stderr.
#
#   benches/compare-connect.sh
#   KLAMM_COMPARE_SCALE=0.3 KLAMM_COMPARE_ROUNDS=1 benches/compare-connect.sh      a shorter run
#
# It needs a JDK 25, Maven and Debian's PostgreSQL, and has the variables of compare-transactions.sh. The systems are
# klamm and java-connect.
# shellcheck disable=SC2034 # side-by-side.sh reads these variables.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

systems=${KLAMM_COMPARE_SYSTEMS:-klamm java-connect}
flush=synced
lines=$(scaled 2000000)
rows=$(scaled 300000)
rows_per_transaction=1000
latency_seconds=$(scaled 20)
# The first repetition of each load only warms the JVM up.
repetitions=3
p99_repetitions=5
# As in Kafka's connect-distributed.sh.
worker_heap=(-Xms256M -Xmx2G)
load_seconds_max=300
strings=(-s key.converter=org.apache.kafka.connect.storage.StringConverter
    -s value.converter=org.apache.kafka.connect.storage.StringConverter)
postgresql=tests/connect/servers/postgresql.sh
workers=()

await_broker() {
    wait_until "$start_seconds_max" "${brokers[number - 1]}" /dev/null grep -qs ' listens on ' "$home/$number/log"
}

# from_logs PATTERN: what the pattern captures in each node's log, separated by commas.
from_logs() {
    cat "$home"/*/log | sed -n "s|$1|\1|p" | paste -s -d ,
}

# start_system NODES: with as many workers as nodes, for Java.
start_system() {
    nodes=$1
    start_brokers
    KLAMM_BOOTSTRAP=$(from_logs '.* listens on \([^ ]*\) .*')
    KLAMM_CONNECT_URL=$(from_logs '.* at \(http://[^/]*\)/metrics.*')
    export KLAMM_BOOTSTRAP KLAMM_CONNECT_URL
    [ "$system" = java-connect ] || return 0
    urls=()
    for number in $(seq "$nodes"); do
        start_worker
    done
    for number in $(seq "$nodes"); do
        wait_until "$load_seconds_max" "${workers[number - 1]}" "$home/worker-$number.log" \
            curl --silent --fail --noproxy '*' --output /dev/null "${urls[number - 1]}/health"
    done
    KLAMM_CONNECT_URL=$(IFS=,; echo "${urls[*]}")
}

start_worker() {
    local kind
    free_port
    urls+=("http://127.0.0.1:$port")
    {
        printf '%s\n' "bootstrap.servers=$address" "listeners=${urls[-1]}" group.id=workers plugin.discovery=service_load \
            {key,value}.converter=org.apache.kafka.connect.json.JsonConverter scheduled.rebalance.max.delay.ms=0
        for kind in config offset status; do
            printf '%s\n' "$kind.storage.topic=workers-$kind" "$kind.storage.replication.factor=$nodes"
        done
    } >"$home/worker-$number.properties"
    java "${worker_heap[@]}" "${jvm_options[@]}" -cp "$kafka_lib/*:$debezium_lib/*" \
        org.apache.kafka.connect.cli.ConnectDistributed "$home/worker-$number.properties" >"$home/worker-$number.log" 2>&1 &
    workers+=($!)
}

stop_system() {
    stop "${workers[@]}" "${brokers[@]}"
    workers=() brokers=()
    rm -rf "$home"
}

# ticks_of STAT_FILE…
ticks_of() {
    sed 's/.*) //' "$@" | awk '{ ticks += $12 + $13 } END { print ticks }'
}

# The CPU time of Java's worker, or of the threads of Klamm's tasks.
connector_ticks() {
    if [ "$system" = java-connect ]; then
        ticks_of "/proc/${workers[0]}/stat"
    else
        { grep -h '^[0-9]* (connect-task)' "/proc/${brokers[0]}"/task/*/stat || true; } | ticks_of
    fi
}

all_ticks() {
    echo $(($(cpu_ticks) + $([ "$system" = java-connect ] && connector_ticks || echo 0)))
}

end_offset() {
    "$klamm" topic describe "$1" --output json | awk '/"end_offset":/ { sum += $2 } END { print sum + 0 }'
}

# reaches TOPIC OFFSET
reaches() {
    sleep 0.1
    [ "$(end_offset "$1")" -ge "$2" ]
}

# measure LABEL TOPIC RECORDS COMMAND…: the command gives the connector that many records.
measure() {
    local label=$1 topic=$2 records=$3 repetition goal began own all
    for repetition in $(seq $repetitions); do
        goal=$(($(end_offset "$topic") + records)) began=$(now_ms) own=$(connector_ticks) all=$(all_ticks)
        "${@:4}"
        wait_until $load_seconds_max "${brokers[0]}" /dev/null reaches "$topic" $goal
        began=$(($(now_ms) - began))
        # The last commit, and the records whose offsets went to markers.
        sleep 0.5
        own=$(($(connector_ticks) - own)) all=$(($(all_ticks) - all))
        forget_data
        [ "$repetition" != 1 ] || continue
        row "$label: records/s" $((records * 1000 / began))
        row "$label: records per CPU second of the connector" $((records * $(getconf CLK_TCK) / own))
        row "$label: records per CPU second of connector and broker" $((records * $(getconf CLK_TCK) / all))
    done
    row "$label: peak memory of the process that runs the connector, MiB" \
        "$(awk '/^VmHWM/ { print $2 / 1024 }' "/proc/${workers[0]:-${brokers[0]}}/status")"
}

# apply NAME TOPIC OPTION…
apply() {
    "$klamm" topic create "$2" --partitions 1 >/dev/null
    "$klamm" connect apply -s "name=$1" "${@:3}" >&2
}

# append FILE NAME
append() {
    cat "$1" >>"$work/files/$2"
}

files() {
    : >"$work/files/log"
    apply file lines -s connector.class=FileStreamSource -s "file=$work/files/log" -s topic=lines "${strings[@]}"
    measure 'file, 100 B lines' lines "$lines" append "$work/lines" log
    neighbour
    "$klamm" connect delete file >&2
}

# The p99 of a producer of another topic, without and with a connector that has a backlog.
neighbour() {
    local idle busy goal began from rate
    for _ in $(seq $p99_repetitions); do
        goal=$(($(end_offset lines) + lines))
        # The producer must not wait for this script's own writes.
        "$klamm" connect pause file >&2
        append "$work/lines" log
        sync
        idle=$(p99)
        "$klamm" connect resume file >&2
        began=$(now_ms) from=$(end_offset lines)
        busy=$(p99)
        rate=$((($(end_offset lines) - from) * 1000 / ($(now_ms) - began)))
        if reaches lines $goal; then
            say 'the connector was done before the producer, so that figure is left out'
        else
            row "another producer's p99, connector idle, ms" "$idle"
            row "another producer's p99, connector busy, ms" "$busy"
            row 'the busy connector meanwhile: records/s' $rate
        fi
        wait_until $load_seconds_max "${brokers[0]}" /dev/null reaches lines $goal
        forget_data
    done
}

p99() {
    "$klamm" perf latency --records "$(scaled 5000)" --rate 1000 --output json | awk '/"p99_us":/ { print $2 / 1000; exit }'
}

sql() {
    $postgresql psql "$database_port" --command "$1" >/dev/null
}

insert_rows() {
    sql "DO \$\$ BEGIN FOR n IN 1..$((rows / rows_per_transaction)) LOOP
        $insert FROM generate_series(1, $rows_per_transaction); COMMIT; END LOOP; END \$\$"
}

changes() {
    local measured topic=shop.public.orders
    local insert="INSERT INTO orders (customer, total, note) SELECT 7, 19.99, md5(random()::text)"
    sql 'CREATE TABLE orders (id bigserial PRIMARY KEY, customer int, total numeric(10, 2), note text, at timestamptz DEFAULT now())'
    sql "$insert"
    apply changes $topic -s connector.class=io.debezium.connector.postgresql.PostgresConnector -s plugin.name=pgoutput \
        -s database.hostname=127.0.0.1 -s "database.port=$database_port" -s database.dbname=postgres \
        -s database.user=postgres -s database.password=secret -s topic.prefix=shop \
        -s key.converter=org.apache.kafka.connect.json.JsonConverter -s key.converter.schemas.enable=false \
        -s value.converter=org.apache.kafka.connect.json.JsonConverter -s value.converter.schemas.enable=false
    wait_until $load_seconds_max "${brokers[0]}" /dev/null reaches $topic 1
    measure "PostgreSQL's changes" $topic $((rows / rows_per_transaction * rows_per_transaction)) insert_rows
    measured=$(java "${generator_heap[@]}" "${jvm_options[@]}" -cp "$work/classes:$kafka_lib/*:$debezium_lib/*" CommitLatency \
        "jdbc:postgresql://127.0.0.1:$database_port/postgres?user=postgres&password=secret" "$insert" "$address" $topic \
        "$latency_seconds" 2>"$work/latency.log")
    row "a row's commit until its event is read: p50, ms" "$(value p50 <<<"$measured")"
    row "a row's commit until its event is read: p99, ms" "$(value p99 <<<"$measured")"
    "$klamm" connect delete changes >&2
}

start_database() {
    database=$(mktemp -d)
    $postgresql init "$database"
    free_port
    database_port=$port
    $postgresql run "$database" "$port" >"$work/database.log" 2>&1 &
    database_pid=$!
    wait_until "$start_seconds_max" $database_pid "$work/database.log" grep -q 'ready to accept' "$work/database.log"
}

stop_database() {
    [ -n "${database_pid:-}" ] || return 0
    kill -QUIT "$database_pid"
    wait "$database_pid" || true
    rm -rf "$database"
    database_pid=
}

# has_line TEXT
has_line() {
    "$klamm" consume moved 2>/dev/null | grep -qx "$1"
}

# Kills the process that runs a task, and waits for a line that is written after that.
failover() {
    local worker victim began anywhere=()
    [ "$system" = java-connect ] || anywhere=(-s klamm.node=any)
    echo before >"$work/files/moved"
    apply moved moved -s connector.class=FileStreamSource -s "file=$work/files/moved" -s topic=moved "${strings[@]}" "${anywhere[@]}"
    wait_until $load_seconds_max "${brokers[0]}" /dev/null has_line before
    worker=$("$klamm" connect status moved | awk '$1 == "0" { print $3 }')
    for number in $(seq "$nodes"); do
        [ "$worker" != "node-$number" ] || victim=${brokers[number - 1]}
        [ "http://$worker" != "${urls[number - 1]:-}" ] || victim=${workers[number - 1]}
    done
    began=$(now_ms)
    kill -KILL "$victim"
    wait "$victim" 2>/dev/null || true
    echo after >>"$work/files/moved"
    wait_until $load_seconds_max $$ /dev/null has_line after
    row "kill -9 of a task's process until its successor's record is read, ms" $(($(now_ms) - began))
}

run_system() {
    start_system 1
    files
    start_database
    changes
    stop_system
    stop_database
    start_system 3
    failover
    stop_system
}

prepare
trap 'stop "${workers[@]}" "${brokers[@]}"; stop_database; rm -rf "$work"' EXIT
work=$(realpath "$work")
tests/connect/debezium/debezium.sh install
debezium_lib=$(cached debezium tests/connect/debezium/pom.xml)
javac -Xlint:all,-path -Werror -cp "$kafka_lib/*" -d "$work/classes" benches/CommitLatency.java
mkdir "$work/files"
export KLAMM__CONNECT__READ_DIRECTORIES=$work/files
awk -v lines="$lines" 'BEGIN { for (n = 0; n < lines; n++) printf "%09d %089d\n", n, rand() * 1e9 }' >"$work/lines"
run_rounds "$rounds"

cat <<T
- **Systems:** Klamm $(git describe --always --dirty 2>/dev/null || true), and a distributed worker of Kafka Connect $kafka_version (${worker_heap[*]}) with
  $(basename "$debezium_lib"/debezium-connector-postgres-*.jar .jar), which writes to a node of the same Klamm.
- **Delivery:** Klamm's sources write exactly once, in transactions. Java's write at least once, its default.
$(machine_line)
- **Load:** $lines lines as strings, and $rows inserts of five columns in transactions of $rows_per_transaction as JSON without schemas;
  each $repetitions times, of which the first is warm-up. Single rows for $latency_seconds s. The kill is one of three nodes, or one of three
  workers with \`scheduled.rebalance.max.delay.ms=0\`.
- **Figures:** medians of the values of all rounds ($rounds), with the range in brackets. A connector's CPU is that of Java's worker, or of
  the thread of Klamm's task. Klamm's memory includes its broker.
$(cat "$work/machine")

$(table)
T
