# The checks of libraries of other languages, by the small programs in libraries/. It is sourced by tools.sh.

check_libraries() {
    local reason library
    if reason=$(node_lacks); then
        skip 'libraries of Node.js' "$reason"
    else
        check_library kafkajs "$(library_version kafkajs)" 'none gzip' node "$libraries/kafkajs.js"
    fi
    if reason=$(python_lacks); then
        skip 'libraries of Python' "$reason"
    else
        for library in aiokafka kafka-python; do
            check_library $library "$(library_version $library)" 'none gzip' \
                "$python" "$libraries/${library//-/_}_client.py"
        done
    fi
    if reason=$(go_lacks); then
        skip 'libraries of Go' "$reason"
    else
        for library in franz-go kafka-go sarama; do
            check_library $library "$(library_version $library)" "$codecs" "$go_libraries" $library
        done
    fi
}

# The version that the files there ask for.
library_version() {
    sed -n "s|^\(.*[\"/]\)\?$1\(/v[0-9]\)\?[\"[ =:][^0-9]*\([0-9][0-9.]*[0-9]\).*|\3|p" \
        tests/kafka/libraries/{package.json,requirements.txt,go.mod,converter/Cargo.toml} | head -1
}

# check_library NAME VERSION CODECS COMMAND…
check_library() {
    local name=$1 version=$2 codecs=$3
    shift 3
    check "$name" "$version" "writes with default settings and the codecs ${codecs// /, }: Klamm stores these codecs and reads the same records" \
        library_writes "$name" "$codecs" "$@"
    check "$name" "$version" 'in a group: reads the records that Klamm wrote, and commits' library_reads "$name" "$@"
}

library_writes() {
    local name=$1 codecs=$2 codec topic
    shift 2
    for codec in $codecs; do
        topic=$name-writes-$codec
        "$klamm" topic create "$topic"
        timeout "$check_seconds_max" "$@" produce "$klamm_kafka" "$topic" "$codec" <"$work/lines"
        batches_are "$codec" "$topic"
        "$klamm" consume "$topic" >"$work/read"
        cmp "$work/lines" "$work/read"
    done
}

# batches_are CODEC TOPIC: but for those that wouldn't get smaller, which some libraries leave as they are.
batches_are() {
    local dump=$work/dump
    "$klamm" log dump "$(log_dir "$2")" >"$dump"
    if [ "$1" = none ]; then
        fails grep -E ' bytes +(gzip|snappy|lz4|zstd)' "$dump"
    else
        grep -qE " bytes +$1" "$dump"
    fi
}

library_reads() {
    local name=$1 topic=$1-reads
    shift
    "$klamm" topic create "$topic"
    "$klamm" produce "$topic" "$work/lines"
    timeout "$check_seconds_max" "$@" consume "$klamm_kafka" "$topic" "$name" "$lines" >"$work/read"
    cmp "$work/lines" "$work/read"
    "$klamm" group describe "$name" | says "$topic +0 +$lines +$lines +0 "
}

# Each client reads each shape of log (tests/harness/shapes.rs), with the isolation that it has by default.
check_shapes() {
    local shapes library
    shapes=$("$target/debug/write-shapes" "$klamm_native" "$work")
    # kafkajs reports a crash if its coordinator isn't there yet. The first group starts all coordinators.
    "$klamm" consume trimmed --group first --from beginning --max 1 >/dev/null
    wait_until "$check_seconds_max" "$klamm_pid" "$work/server.log" "$klamm" group list >/dev/null
    if [ -z "$java_reason" ]; then
        check_reader ConsoleConsumer "$kafka_version" committed java_reads
    fi
    if ! lacks kcat >/dev/null; then
        check_reader kcat "$(kcat -V | sed -n 's/^Version \([^ ]*\) .*/\1/p')" committed kcat_reads_to_the_end
    fi
    if ! node_lacks >/dev/null; then
        check_library_reader kafkajs committed node "$libraries/kafkajs.js"
    fi
    if ! python_lacks >/dev/null; then
        check_library_reader aiokafka uncommitted "$python" "$libraries/aiokafka_client.py"
        check_library_reader kafka-python uncommitted "$python" "$libraries/kafka_python_client.py"
        check_library_reader confluent-kafka committed "$python" "$libraries/confluent_client.py"
    fi
    if ! go_lacks >/dev/null; then
        for library in franz-go kafka-go sarama; do
            check_library_reader $library uncommitted "$go_libraries" $library
        done
        check_library_reader confluent-kafka-go committed "$go_libraries" confluent-kafka-go
    fi
    check_queues
}

# check_library_reader NAME ISOLATION COMMAND…
check_library_reader() {
    check_reader "$1" "$(library_version "$1")" "$2" timeout "$check_seconds_max" "${@:3}"
}

# check_reader NAME VERSION ISOLATION COMMAND…: the command gets `consume BOOTSTRAP TOPIC GROUP COUNT`.
check_reader() {
    check "$1" "$2" "reads every shape of log, with read_$3" reads_shapes "$1" "${@:3}"
}

# Side by side, since some libraries take seconds to join and to leave a group.
reads_shapes() {
    local name=$1 isolation=$2 shape readers=() failed=0
    shift 2
    for shape in $shapes; do
        "$@" consume "$klamm_kafka" "$shape" "$name-$shape" "$(wc -l <"$work/$shape.$isolation")" >"$work/$shape.read" &
        readers+=($!)
    done
    for shape in $shapes; do
        wait "${readers[0]}" && cmp "$work/$shape.$isolation" "$work/$shape.read" || {
            echo "$name doesn't read $shape"
            failed=1
        }
        readers=("${readers[@]:1}")
    done
    return $failed
}

java_reads() {
    consume "$3" 0 earliest "$5" --isolation-level read_committed
}

kcat_reads_to_the_end() {
    timeout "$check_seconds_max" kcat -b "$2" -C -t "$3" -e -q
}
