# What the examples of Kafka Streams and Kafka Connect share: Kafka's jars, three nodes of Klamm with temporary data,
# Java processes, and the text. It is sourced, from the repository's directory.

. tests/kafka/apache.sh

# No step takes longer, however busy the machine is.
step_seconds_max=180

jars=$(cached examples examples/support/pom.xml)
# Several short-lived JVMs share the machine with three brokers.
java_options=(-Xmx512M -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dfile.encoding=UTF-8
    -Dorg.slf4j.simpleLogger.showDateTime=true -Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS)
# The Java processes that run, by name.
declare -A pids=()
killed_node=

say() {
    printf '%4d s  %s\n' $SECONDS "$*"
}

fail() {
    echo "failed: $*" >&2
    exit 1
}

# read_options ARGUMENT…: sets faults to 1 or 0.
read_options() {
    case $* in
    '') faults=0 ;;
    --faults) faults=1 ;;
    *)
        sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "$script"
        [ "$*" = --help ] && exit 0 || exit 2
        ;;
    esac
}

# prepare JAVA_FILE…: brings the jars, compiles the files, and starts the nodes. Sets work to a temporary directory.
prepare() {
    local reason
    ! reason=$(java_lacks || lacks javac) || fail "$reason"
    [ -e "$jars/.complete" ] || say "downloading Kafka $kafka_version with Maven"
    fill_once "$jars" copy_jars
    build_klamm
    work=$(mktemp -d)
    trap clean_up EXIT
    javac -cp "$jars/*" -d "$work/classes" examples/support/ReadTopics.java "$@"
    start_dev --nodes 3
    say "three nodes run. To look at their transactions: $KLAMM txn list --bootstrap ${KLAMM_BOOTSTRAP%%,*}"
}

# Builds KLAMM, unless it is given.
build_klamm() {
    if [ -z "${KLAMM:-}" ]; then
        say 'building Klamm'
        cargo build --release --quiet --bin klamm
        KLAMM=$target/release/klamm
    fi
}

# Builds KLAMM and KLAMM_SQL, unless they are given.
build_sql_binaries() {
    build_klamm
    if [ -z "${KLAMM_SQL:-}" ]; then
        say 'building klamm-sql, which takes long the first time'
        cargo build --release --package klamm-sql
        export KLAMM_SQL=$target/release/klamm-sql
    fi
}

copy_jars() {
    mvn -q -B -f examples/support/pom.xml dependency:copy-dependencies -DoutputDirectory="$1"
}

# start_dev OPTION…: starts `klamm dev`, and exports its addresses. It ends with this script, or with stop_dev.
start_dev() {
    unset KLAMM_DEV
    exec {dev_output}< <(exec "$KLAMM" dev "$@")
    dev_pid=$!
    eval "$(sed '/^#/q' <&$dev_output)"
    [ -n "${KLAMM_DEV:-}" ] || fail "Klamm didn't start"
}

stop_dev() {
    stop ${dev_pid:-}
}

# After a failure the logs stay.
clean_up() {
    local status=$?
    stop "${pids[@]}"
    [ -z "${KLAMM_DEV:-}" ] || cp "$KLAMM_DEV_DIR"/*.log "$work" 2>/dev/null || true
    stop_dev
    if [ $status = 0 ]; then
        rm -rf "$work"
    else
        echo "logs are in $work" >&2
    fi
}

# The text: the repository's license and its pages, except the generated description of the protocol.
text() {
    find LICENSE README.md docs -type f \( -name LICENSE -o -name '*.md' \) ! -name protocol.md |
        LC_ALL=C sort | xargs cat
}

# start_java NAME CLASS ARGUMENT…: in the background, with stdout in $work/NAME.out and stderr in $work/NAME.log.
start_java() {
    java "${java_options[@]}" -cp "$work/classes:$jars/*" "${@:2}" >>"$work/$1.out" 2>>"$work/$1.log" &
    pids[$1]=$!
}

# stop_java NAME…: in good order.
stop_java() {
    local name
    for name; do
        stop "${pids[$name]}"
        unset "pids[$name]"
    done
}

# kill_java NAME
kill_java() {
    kill -9 "${pids[$1]}"
    wait "${pids[$1]}" 2>/dev/null || true
    unset "pids[$1]"
    say "kill -9 $1"
}

# kill_node NUMBER
kill_node() {
    "$KLAMM" dev kill "$1"
    killed_node=$1
    say "kill -9 node $1"
}

# restart_node: starts the node that was killed, if any, and waits until it has caught up.
restart_node() {
    [ -n "$killed_node" ] || return 0
    "$KLAMM" dev restart "$killed_node"
    say "node $killed_node is back"
    killed_node=
}

is_in_sync() {
    "$KLAMM" topic describe "$1" --output json | tr -d ' \n' | grep -o '"in_sync":\[[^]]*' |
        awk -F , 'NF < 3 { exit 1 }'
}

# await WHAT COMMAND…: until the command succeeds. Fails when that takes too long, or a Java process ends by itself.
await() {
    local what=$1 deadline=$((SECONDS + step_seconds_max)) name
    shift
    until "$@"; do
        for name in "${!pids[@]}"; do
            kill -0 "${pids[$name]}" 2>/dev/null || fail "$name has ended: $(tail -n 20 "$work/$name.log")"
        done
        [ $SECONDS -lt $deadline ] || fail "waited $step_seconds_max s for $what"
        sleep 0.1
    done
}

# has_lines COUNT FILE: at least so many.
has_lines() {
    [ -e "$2" ] && [ "$(wc -l <"$2")" -ge "$1" ]
}

# end_offset TOPIC: the sum over its partitions, which includes open and aborted transactions.
end_offset() {
    "$KLAMM" topic describe "$1" --output json | awk '/"end_offset":/ { sum += $2 } END { print sum }'
}

# ends_after OFFSET TOPIC
ends_after() {
    [ "$(end_offset "$2")" -gt "$1" ]
}

# read_topics ISOLATION TOPIC…: all their records, as ReadTopics.java prints them.
read_topics() {
    timeout $step_seconds_max java "${java_options[@]}" -cp "$work/classes:$jars/*" \
        ReadTopics "$KAFKA_BOOTSTRAP_SERVERS" "$1" to-end "${@:2}" 2>>"$work/read.log"
}

# same CLAIM FILE FILE: says the claim if the files are equal, and fails otherwise.
same() {
    if ! diff "$2" "$3" >"$work/difference"; then
        head -n 20 "$work/difference" >&2
        fail "it isn't true that $1"
    fi
    say "ok: $1"
}
