# The checks of transactions: with libraries, and with Apache Kafka's tools. It is sourced by tools.sh.
#
# `PROGRAM transact BOOTSTRAP NAME` does the same with each library. NAME is its transactional id and its group. It
# writes one record to NAME-out in each of four transactions:
#
#   first     is committed, with offset 1 of NAME-in. Java, franz-go and confluent-kafka are members of the group
#   aborted   is aborted, with offset 2
#   zombie    is open when a second producer starts. Its commit must fail, and the program prints "fenced"
#   last      is committed by the second producer
#
# Then it reads NAME-out with read_committed until "last", and prints each offset and value.

check_transactions() {
    local reason
    if [ -z "$java_reason" ]; then
        if java --list-modules | grep -q '^jdk.compiler'; then
            check_java_transactions
        else
            skip 'transactions of Java' 'java has no compiler'
        fi
    fi
    # Without a toolchain, check_libraries says what is skipped.
    if ! reason=$(go_lacks); then
        check_library_transactions franz-go kip-890 "$go_libraries" franz-go
        check_library_transactions sarama classic "$go_libraries" sarama
    fi
    if ! reason=$(python_lacks); then
        check_library_transactions confluent-kafka classic "$python" "$libraries/confluent_client.py"
        check_library_transactions aiokafka classic "$python" "$libraries/aiokafka_client.py"
        check_library_transactions kafka-python classic "$python" "$libraries/kafka_python_client.py"
    fi
    if ! reason=$(node_lacks); then
        check_library_transactions kafkajs classic node "$libraries/kafkajs.js"
        check kafkajs "$(library_version kafkajs)" 'commits a transaction that was open while the broker restarted' \
            kafkajs_commits_after_a_restart
    fi
}

# With a broker of its own.
kafkajs_commits_after_a_restart() {
    local home=$work/restarted producer
    start_klamm "$klamm" "$home"
    trap 'stop $klamm_pid' EXIT
    "$klamm" topic create restarted --bootstrap "$klamm_native"
    wait_until "$check_seconds_max" $$ /dev/null test -e "$home/has-restarted" |
        timeout "$check_seconds_max" node "$libraries/kafkajs.js" commit-later "$klamm_kafka" restarted >"$home/said" &
    producer=$!
    wait_until "$check_seconds_max" $producer "$home/said" grep -qx open "$home/said"
    stop "$klamm_pid"
    rm "$home/server.log"
    kafka_bind=$klamm_kafka start_klamm "$klamm" "$home"
    touch "$home/has-restarted"
    wait $producer
    wait_until "$check_seconds_max" "$klamm_pid" "$home/server.log" is_committed_later
}

is_committed_later() {
    [ "$("$klamm" consume restarted --bootstrap "$klamm_native")" = 'committed later' ]
}

# transaction_claim PROTOCOL
transaction_claim() {
    local protocol='the classic protocol'
    [ "$1" = classic ] || protocol='the protocol of KIP-890'
    echo "transactions in $protocol: commits and aborts records and offsets, is fenced, and reads with read_committed"
}

# check_library_transactions LIBRARY PROTOCOL COMMAND…
check_library_transactions() {
    check "$1" "$(library_version "$1")" "$(transaction_claim "$2")" library_transacts "$@"
}

library_transacts() {
    local name=txn-$1 protocol=$2 epochs
    shift 2
    "$klamm" topic create "$name-in"
    "$klamm" topic create "$name-out"
    seq 2 | "$klamm" produce "$name-in"
    timeout "$check_seconds_max" "$@" transact "$klamm_kafka" "$name" >"$work/read"
    # Each record is followed by a marker. kafkajs logs to stdout, in JSON.
    equal "$(grep -v '^{' "$work/read" | xargs)" 'fenced 0 first 6 last'
    "$klamm" group describe "$name" | says "$name-in +0 +1 +2 +1 "
    # Only with KIP-890 does each transaction of a producer have its own epoch.
    epochs=$("$klamm" log dump "$(log_dir "$name-out")" --output json |
        sed -n '1~2s/.*"producer_epoch":\([0-9]*\).*/\1/p' | awk 'NR == 1 { first = $1 } NR <= 3 { print $1 - first }' | xargs)
    equal "$epochs" "$([ "$protocol" = classic ] && echo 0 0 0 || echo 0 1 2)"
}

# Its program also leaves a transaction of txn-open open in the topic txn-open, which the tools look at.
check_java_transactions() {
    java_check 'Java client' "$(transaction_claim kip-890)" java_transacts
    java_check TransactionsCommand 'lists and describes transactions, describes producers, and finds no hanging transaction' \
        describe_transactions
    java_check TransactionsCommand 'aborts an open transaction in a partition, after which read_committed continues' \
        abort_transaction
    java_check ConsoleConsumer 'shows the records of __transaction_state with its formatter' transaction_records
}

java_transacts() {
    "$klamm" topic create txn-open
    library_transacts java kip-890 \
        java "${java_options[@]}" -XX:SharedArchiveFile="$class_archive" -cp "$kafka_lib/*" "$libraries/Transactions.java"
}

# The tool's tables, with single spaces between the columns.
transactions() {
    at TransactionsCommand "$@" | tr -s ' \t' ' '
}

describe_transactions() {
    local producer
    transactions list >"$work/listed"
    says '^txn-java 1 [0-9]+ CompleteCommit' '^txn-open 1 [0-9]+ Ongoing' <"$work/listed"
    producer=$(awk '$1 == "txn-open" { print $3 }' "$work/listed")
    transactions describe --transactional-id txn-open | says "^1 txn-open $producer 0 Ongoing 600000 [0-9]+ [0-9]+ txn-open-0"
    # The last column is the transaction's first offset.
    transactions describe-producers --topic txn-open --partition 0 | says "^$producer 0 -1 0 [0-9]+ 0 ?$"
    # With a limit of 0 minutes the tool asks the coordinator about the open transaction. Only the heading is printed.
    transactions find-hanging --broker-id 1 --max-transaction-timeout 0 >"$work/hanging"
    equal "$(cut -d ' ' -f 1 "$work/hanging")" Topic
}

abort_transaction() {
    echo after | "$klamm" produce txn-open
    equal "$(consume txn-open 0 earliest 1 --isolation-level read_committed --timeout-ms 1000 2>/dev/null)" ''
    transactions abort --topic txn-open --partition 0 --start-offset 0
    equal "$(consume txn-open 0 earliest 1 --isolation-level read_committed)" after
}

transaction_records() {
    local partition records
    # The id has the same hash as a group of its name, and both topics have 50 partitions.
    partition=$(offsets_partition txn-java)
    records=$(offsets "__transaction_state:$partition" -1 | cut -d : -f 3)
    consume __transaction_state "$partition" earliest "$records" \
        --formatter org.apache.kafka.tools.consumer.TransactionLogMessageFormatter |
        sed 's/{"key"/\n&/g' >"$work/read"
    # The states are Ongoing, PrepareCommit, PrepareAbort and CompleteCommit.
    says '"transactionalId":"txn-java".*"transactionStatus":1,.*"topic":"txn-java-out","partitionIds":\[0\]' \
        '"transactionalId":"txn-java".*"transactionStatus":2,.*"clientTransactionVersion":2' \
        '"transactionalId":"txn-java".*"transactionStatus":3,' '"transactionalId":"txn-java".*"transactionStatus":4,' \
        <"$work/read"
}
