# What tests/kafka/tools.sh, the comparisons in benches and the examples share: Apache Kafka's classes, brought by
# Maven, and a broker of Klamm on free ports. It is sourced, from the repository's directory.

. tests/kafka/cache.sh

target=${CARGO_TARGET_DIR:-target}
kafka_pom=${kafka_pom:-tests/kafka/pom.xml}
kafka_version=$(sed -n 's|.*<kafka.version>\(.*\)</kafka.version>.*|\1|p' "$kafka_pom")
kafka_lib=$(cached "kafka-$kafka_version" "$kafka_pom")
# The tests' and benchmarks' own programs are written for it.
java_version_min=25
# How long a broker may take until it listens.
start_seconds_max=60
# Free ports are looked for from here on.
first_port=23000

# Says what is missing for Kafka's classes, and succeeds if anything is.
java_lacks() {
    local version
    if ! command -v java >/dev/null; then
        echo 'there is no java'
    elif ! command -v mvn >/dev/null && [ ! -e "$kafka_lib/.complete" ]; then
        echo 'there is no mvn'
    else
        version=$(java -version 2>&1 | sed -n '1s/.*version "\([0-9]*\).*/\1/p')
        [ "${version:-0}" -lt "$java_version_min" ] || return 1
        echo "java is of version ${version:-unknown}, and the tests need $java_version_min"
    fi
}

# Brings Kafka's classes, once.
bring_kafka() {
    fill_once "$kafka_lib" copy_kafkas_jars
}

# with_newest_kafka COMMAND…: runs it with the release whose protocol Klamm speaks, which the benchmarks use too.
with_newest_kafka() (
    kafka_pom=benches/pom.xml class_archive=/nonexistent
    . tests/kafka/apache.sh
    bring_kafka || exit
    "$@"
)

copy_kafkas_jars() {
    mvn -q -B -f "$kafka_pom" dependency:copy-dependencies -DoutputDirectory="$1"
}

# listens HOST:PORT
listens() {
    (exec 3<>"/dev/tcp/${1%:*}/${1#*:}") 2>/dev/null
}

# free_port: sets port to one that nobody listens on.
free_port() {
    while listens "127.0.0.1:$first_port"; do
        first_port=$((first_port + 1))
    done
    port=$first_port
    first_port=$((first_port + 1))
}

# format_kafka DIRECTORY NODE VOTERS CLIENT_ADDRESS MIN_INSYNC_REPLICAS: writes server.properties and formats
# the data directory of a node of Apache Kafka, which is broker and controller. Its own address is in VOTERS,
# node@host:port with commas between them.
format_kafka() {
    local directory=$1 node=$2 voters=$3 client=$4 in_sync=$5 own replicas
    own=$(tr , '\n' <<<"$voters" | sed -n "s/^$node@//p")
    replicas=$(tr , '\n' <<<"$voters" | wc -l)
    mkdir -p "$directory"
    cat >"$directory/server.properties" <<P
process.roles=broker,controller
node.id=$node
controller.quorum.voters=$voters
listeners=PLAINTEXT://$client,CONTROLLER://$own
advertised.listeners=PLAINTEXT://$client
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
log.dirs=$directory/data
default.replication.factor=$replicas
min.insync.replicas=$in_sync
offsets.topic.replication.factor=$replicas
transaction.state.log.replication.factor=$replicas
transaction.state.log.min.isr=$in_sync
share.coordinator.state.topic.replication.factor=$replicas
share.coordinator.state.topic.min.isr=$in_sync
group.initial.rebalance.delay.ms=0
P
    java -cp "$kafka_lib/*" kafka.tools.StorageTool format -t MkU3OEVBNTcwNTJENDM2Qk \
        -c "$directory/server.properties" >"$directory/format.log" 2>&1 || {
        cat "$directory/format.log" >&2
        return 1
    }
}

# now_ms: the time in milliseconds.
now_ms() {
    echo "${EPOCHREALTIME/[.,]/}" | sed 's/...$//'
}

# wait_until SECONDS PID LOG COMMAND…: until the command succeeds. Fails, and shows the log, when the
# process ends or the time is over.
wait_until() {
    local end=$(($(now_ms) + $1 * 1000)) pid=$2 log=$3
    shift 3
    until "$@"; do
        if ! kill -0 "$pid" 2>/dev/null || [ "$(now_ms)" -gt "$end" ]; then
            echo "no success within time: $*" >&2
            cat "$log" >&2
            return 1
        fi
        sleep 0.02
    done
}

# start_klamm BINARY DIRECTORY: a broker on free ports, its data and log in the directory. Sets
# klamm_pid, klamm_native and klamm_kafka, the addresses for its own clients and for Kafka's, which is
# kafka_bind if that is set, and klamm_http. More settings come from the environment.
start_klamm() {
    local log=$2/server.log addresses
    mkdir -p "$2"
    KLAMM__LISTENERS__NATIVE__BIND=127.0.0.1:0 KLAMM__LISTENERS__KAFKA__BIND="${kafka_bind:-127.0.0.1:0}" \
        KLAMM__LISTENERS__HTTP__BIND=127.0.0.1:0 KLAMM__NODE__DATA_DIR="$2/data" "$1" server >"$log" 2>&1 &
    klamm_pid=$!
    wait_until "$start_seconds_max" "$klamm_pid" "$log" grep -q ' listens on ' "$log"
    addresses=$(sed -n "s/.* listens on \([^ ]*\) for Klamm's own clients, on \([^ ]*\) for Kafka's clients.*/\1 \2/p" "$log")
    read -r klamm_native klamm_kafka <<<"$addresses"
    klamm_http=$(sed -n 's|.* at \(http://[^/]*\)/metrics.*|\1|p' "$log")
    [ -n "$klamm_kafka" ]
}

# stop PID…: ends processes that were started here, and waits for them. A process that doesn't heed
# SIGTERM for 20 seconds is killed.
stop() {
    local pid end
    for pid; do
        kill -TERM "$pid" 2>/dev/null || continue
        end=$(($(now_ms) + 20000))
        while kill -0 "$pid" 2>/dev/null && [ "$(now_ms)" -lt "$end" ]; do
            sleep 0.02
        done
        kill -KILL "$pid" 2>/dev/null || true
        wait "$pid" 2>/dev/null || true
    done
}
