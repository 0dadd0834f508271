# The checks of Spring Kafka, Debezium and ClickHouse, with the files in applications/. It is sourced by tools.sh.
# shellcheck shell=bash disable=SC2154 # The files share variables.

postgresql=tests/connect/servers/postgresql.sh

check_applications() {
    local reason version
    if reason=$(java_lacks || lacks javac); then
        skip 'Spring Kafka' "$reason"
    else
        version=$(jar_version "$spring_dir" spring-kafka)
        check 'Spring Kafka' "$version" '@RetryableTopic: failed records pass the retry topics, and end in the dead-letter topic' \
            spring_retries
        check 'Spring Kafka' "$version" "commits and aborts a template's and a listener's transactions; aborted records stay invisible" \
            spring_transactions
    fi
    if reason=$(java_lacks || lacks curl jq); then
        skip Debezium "$reason"
    else
        with_newest_kafka check Debezium "$(jar_version "$debezium_dir" debezium-connector-postgres)" \
            'on a distributed worker of Kafka Connect: a snapshot of PostgreSQL and its changes, exactly once despite kill -9 of the worker' \
            debezium_captures
    fi
    if reason=$(python_lacks); then
        skip ClickHouse "$reason"
    else
        check ClickHouse "$(sed -n 's/^chdb-core==//p' "$applications/clickhouse/requirements.txt")" \
            'the Kafka table engine, in chDB: reads and writes rows, commits, and continues there after a restart' clickhouse_copies
    fi
}

# jar_version DIRECTORY ARTIFACT
jar_version() {
    find "$1" -name "$2-[0-9]*.jar" | sed "s/.*$2-//; s/\(\.Final\)\?\.jar$//"
}

# await COMMAND…: while the application runs.
await() {
    wait_until "$check_seconds_max" "$application_pid" "$work/application.log" "$@"
}

# has_records TOPIC COUNT: at least so many committed ones.
has_records() {
    [ "$("$klamm" consume "$1" 2>/dev/null | wc -l)" -ge "$2" ]
}

# has_committed GROUP TOPIC PARTITION OFFSET
has_committed() {
    "$klamm" group describe "$1" 2>/dev/null | grep -E "^$2 +$3 +$4 "
}

# records TOPIC [OPTION…]: in one line.
records() {
    "$klamm" consume "$@" | paste -s -d ,
}

# start_spring PROFILE [OPTION…]
start_spring() {
    javac -Xlint:all,-path -Werror -cp "$spring_dir/*" -d "$work/spring" "$applications/spring/Shop.java"
    java "${java_options[@]}" -cp "$work/spring:$spring_dir/*" shop.Shop --spring.profiles.active="$1" "${@:2}" \
        --spring.kafka.bootstrap-servers="$klamm_kafka" --spring.kafka.consumer.auto-offset-reset=earliest \
        >"$work/application.log" 2>&1 &
    application_pid=$!
    trap 'stop $application_pid' EXIT
}

spring_retries() {
    "$klamm" topic create orders
    printf '%s\n' flaky broken fine | "$klamm" produce orders
    start_spring retries
    await has_committed orders orders 0 3
    await has_committed orders-retry-500 orders-retry-500 0 2
    await has_committed orders-retry-1000 orders-retry-1000 0 1
    await has_committed orders-dlt orders-dlt 0 1
    equal "$(records orders-retry-500)" flaky,broken
    equal "$(records orders-retry-1000)" broken
    equal "$(records orders-dlt)" broken
    "$klamm" consume orders-dlt --format %h | says 'original-topic=orders\b' 'exception-message=[^=]*out of stock'
    equal "$("$klamm" consume outcomes | sort | paste -s -d ,)" \
        'cancelled broken from orders-dlt,shipped fine from orders,shipped flaky from orders-retry-500'
}

spring_transactions() {
    start_spring transactions --spring.kafka.producer.transaction-id-prefix=shop- \
        --spring.kafka.consumer.isolation-level=read-committed
    await has_records receipts 3
    # Each payment is followed by a marker, so the fourth has offset 6.
    await has_committed payments payments 0 7
    equal "$(records payments)" first,second,third
    equal "$(records payments --isolation uncommitted)" first,declined,second,third
    equal "$(records receipts)" first:1,second:3,third:4
    equal "$(records receipts --isolation uncommitted)" first:1,second:2,second:3,third:4
}

sql() {
    $postgresql psql "$database_port" --command "$1"
}

start_connect_worker() {
    java "${java_options[@]}" -cp "$kafka_lib/*" org.apache.kafka.connect.cli.ConnectDistributed \
        "$work/worker.properties" >>"$work/application.log" 2>&1 &
    application_pid=$!
}

# connect_api PATH [CURL_OPTION…]
connect_api() {
    curl --silent --fail-with-body --noproxy '*' --max-time "$check_seconds_max" "$worker/$1" "${@:2}"
}

debezium_captures() {
    # Away from the ports that the other groups of checks take meanwhile.
    first_port=$((first_port + 1000))
    # As root, PostgreSQL runs as another user, who can't enter $work.
    database=$(mktemp -d)
    trap 'stop ${application_pid:-} ${database_pid:-}; rm -rf "$database"' EXIT
    $postgresql init "$database"
    free_port && database_port=$port
    $postgresql run "$database" "$database_port" >"$work/postgresql.log" 2>&1 &
    database_pid=$!
    wait_until "$check_seconds_max" $database_pid "$work/postgresql.log" sql 'SELECT 1'
    sql "CREATE TABLE items (id integer PRIMARY KEY, name text); INSERT INTO items VALUES (1, 'rope'), (2, 'lamp')"

    free_port && worker=http://127.0.0.1:$port
    mkdir "$work/plugins"
    ln -s "$debezium_dir" "$work/plugins/debezium"
    cat examples/connect/worker.properties "$applications/debezium/worker.properties" - >"$work/worker.properties" <<END
bootstrap.servers=$klamm_kafka
listeners=$worker
plugin.path=$work/plugins
END
    start_connect_worker
    await connect_api health
    connect_api connectors/shop/config --request PUT --header 'Content-Type: application/json' --data @- <<END
{
    "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
    "database.hostname": "127.0.0.1", "database.port": $database_port, "database.dbname": "postgres",
    "database.user": "postgres", "database.password": "secret", "exactly.once.support": "required",
    "topic.prefix": "shop", "topic.creation.default.partitions": 1, "topic.creation.default.replication.factor": 1
}
END
    await has_records shop.public.items 2
    sql "INSERT INTO items VALUES (3, 'map'); UPDATE items SET name = 'cord' WHERE id = 1; DELETE FROM items WHERE id = 2"
    await has_records shop.public.items 6

    kill -9 $application_pid
    wait $application_pid || true
    sql "UPDATE items SET name = 'chart' WHERE id = 3; DELETE FROM items WHERE id = 1"
    start_connect_worker
    await has_records shop.public.items 9
    sql "INSERT INTO items VALUES (4, 'boots')"
    await has_records shop.public.items 10
    # The key, the operation and the new name. A tombstone follows each deletion.
    equal "$("$klamm" consume shop.public.items --output json |
        jq -r '[(.key | fromjson).id, (.value // "{}" | fromjson | .op // "tombstone", .after.name // empty)] | join(" ")' |
        paste -s -d ,)" '1 r rope,2 r lamp,3 c map,1 u cord,2 d,2 tombstone,3 u chart,1 d,1 tombstone,4 c boots'
}

clickhouse_copies() {
    "$klamm" topic create views --partitions 2
    "$klamm" topic create views-copy
    clickhouse_continues 0 500
    clickhouse_continues 500 600
}

# clickhouse_continues FROM TO: each partition gets these offsets, and one run of ClickHouse copies them.
clickhouse_continues() {
    local partition count=$(($2 * 2))
    for partition in 0 1; do
        views $(($1 * 2 + partition)) 2 $((count - 1)) | "$klamm" produce views --partition $partition
    done
    timeout "$check_seconds_max" "$chdb_dir/bin/python" "$applications/clickhouse/tables.py" \
        "$klamm_kafka" "$work/clickhouse" $count >"$work/table"
    "$klamm" group describe clickhouse | says "^views +0 +$2 +$2 +0 " "^views +1 +$2 +$2 +0 "
    diff "$work/table" <(seq 0 $((count - 1)) | awk -v OFS='\t' '{ print $1, "page-" $1, $1 % 2, int($1 / 2) }')
    # Its values end with a newline.
    diff <("$klamm" consume views-copy | grep . | sort) <(views 0 $((count - 1)) | sort)
}

# views FIRST [STEP] LAST
views() {
    seq "$@" | sed 's|.*|{"id":&,"page":"page-&"}|'
}
