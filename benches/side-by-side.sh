# What the compare-*.sh scripts share: nodes of Klamm and of Apache Kafka, the rounds, and the
# table. It is sourced, from the repository's directory. A script sets nodes and systems, and defines two functions:
#
#   await_broker   waits until the node at $address, whose id is $number, has started
#   run_system     starts $system with start_brokers, and measures it

. tests/kafka/apache.sh

comparison=$(basename "$0" .sh)
scale=${KLAMM_COMPARE_SCALE:-1}
rounds=${KLAMM_COMPARE_ROUNDS:-3}
dir=${KLAMM_COMPARE_DIR:-$target/compare-kafka}

# As in Kafka's scripts.
jvm_options=(-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35
    -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15 -Djava.awt.headless=true
    -Dorg.slf4j.simpleLogger.defaultLogLevel=warn)
broker_heap=(-Xmx1G -Xms1G)
generator_heap=(-Xmx512M)
kafka_options=()

# The nodes' processes.
brokers=()

# Brings Kafka, and does what prepare_klamm does.
prepare() {
    local reason
    if reason=$(java_lacks); then
        say "$reason"
        exit 1
    fi
    bring_kafka
    prepare_klamm
}

# Builds Klamm. Sets klamm to its binary, and work to a directory for this run.
prepare_klamm() {
    klamm=${KLAMM_BINARY:-$target/release/klamm}
    [ -n "${KLAMM_BINARY:-}" ] || cargo build --release --bin klamm >&2
    mkdir -p "$dir"
    work=$(mktemp -d "$dir/run.XXXXXX")
    trap 'stop ${generator_pid:-} "${brokers[@]}"; rm -rf "$work"' EXIT
}

say() {
    echo "$comparison: $*" >&2
}

# scaled NUMBER: at least 1.
scaled() {
    awk -v number="$1" -v scale="$scale" 'BEGIN { number = int(number * scale); print number < 1 ? 1 : number }'
}

# row LABEL VALUE: one round's value for the system that runs; it is a number, or empty.
row() {
    printf '%s\t%s\t%s\n' "$1" "$system" "$2" >>"${results:-$work/results}"
    printf '  %s: %s\n' "$1" "${2:--}" >&2
}

# value NAME: out of a line of name=value words on stdin.
value() {
    tr ' ' '\n' | sed -n "s/^$1=//p"
}

# The CPU time of all nodes in ticks.
cpu_ticks() {
    local broker
    for broker in "${brokers[@]}"; do
        sed 's/.*) //' "/proc/$broker/stat"
    done | awk '{ ticks += $12 + $13 } END { print ticks }'
}

# The memory of a virtual machine costs whoever uses a page of it first, and much more than to write to it. So
# the same memory serves row after row: what a system has written leaves it when it has been read.
forget_data() {
    local file
    find "$work/$system" -ignore_readdir_race -type f -size +1M ! -name '*index' | while read -r file; do
        sync --data "$file" && dd if="$file" iflag=nocache count=0 status=none || [ ! -e "$file" ]
    done
}

# start_brokers: sets brokers and address, and start_ms to how long it took until all answered.
start_brokers() {
    local begin number
    home=$work/$system peers=() clients=()
    for number in $(seq "$nodes"); do
        mkdir -p "$home/$number"
        free_port
        clients+=("127.0.0.1:$port")
        free_port
        peers+=("$number@127.0.0.1:$port")
    done
    all_peers=$(IFS=,; echo "${peers[*]}")
    case $system in
    kafka*) for number in $(seq "$nodes"); do prepare_kafka; done ;;
    esac
    begin=$(now_ms)
    for number in $(seq "$nodes"); do
        start_node
    done
    for number in $(seq "$nodes"); do
        address=${clients[number - 1]}
        await_broker || {
            cat "$home/$number/log" >&2
            return 1
        }
    done
    address=$(IFS=,; echo "${clients[*]}")
    start_ms=$(($(now_ms) - begin))
}

# Starts node $number, for the first time or again.
start_node() {
    case $system in
    kafka*) start_kafka ;;
    *) start_klamm_node ;;
    esac
    brokers[number - 1]=$!
}

# How many replicas must be in sync.
in_sync() {
    echo $(((nodes + 1) / 2))
}

start_kafka() {
    java "${broker_heap[@]}" "${jvm_options[@]}" -cp "$kafka_lib/*" kafka.Kafka \
        "$home/$number/server.properties" "${kafka_options[@]}" >"$home/$number/log" 2>&1 &
}

start_klamm_node() {
    local cluster=() http=(KLAMM__LISTENERS__HTTP__BIND=127.0.0.1:0)
    # An earlier build may not know this key.
    [ "$system" != klamm-earlier ] || http=()
    [ "$nodes" = 1 ] || cluster=(KLAMM__CLUSTER__NODES="$all_peers"
        KLAMM__CLUSTER__SECRET='a secret of this comparison, and of no cluster'
        KLAMM__LISTENERS__PEER__BIND="${peers[number - 1]#*@}")
    env "${cluster[@]}" KLAMM__NODE__ID="$number" KLAMM__LISTENERS__NATIVE__BIND=127.0.0.1:0 \
        KLAMM__LISTENERS__KAFKA__BIND="${clients[number - 1]}" KLAMM__NODE__DATA_DIR="$home/$number/data" \
        "${http[@]}" KLAMM__LOG__FLUSH="$flush" \
        KLAMM__TOPICS__DEFAULT_REPLICATION_FACTOR="$nodes" \
        KLAMM__TOPICS__MIN_INSYNC_REPLICAS="$(in_sync)" "$klamm" server >"$home/$number/log" 2>&1 &
}

prepare_kafka() {
    format_kafka "$home/$number" "$number" "$all_peers" "${clients[number - 1]}" "$(in_sync)"
}

# What the disk gives, and what it costs anybody to take in what a producer sends.
machine() {
    say "the machine, $1 the rounds"
    "$klamm" perf machine --dir "$dir" |
        sed -n "s/^disk, /- disk, $1: /p; s/^\(from loopback TCP to the page cache\) /- \1, $1: /p" | tr -s ' '
}

# Rows in the order in which they came up first; a cell is the median of its rounds, and their range.
table() {
    awk -F '\t' -v systems="$systems" '
        BEGIN {
            title["klamm"] = "Klamm"; title["kafka"] = "Kafka"
            title["klamm-os"] = "Klamm, log.flush=os"; title["kafka-flush"] = "Kafka, flush.messages=1"
            title["klamm-buffered"] = "Klamm, log.direct_io=never"; title["1-arbiter"] = "One arbiter"; title["2-arbiters"] = "Two arbiters"
            title["klamm-earlier"] = "Klamm, earlier build"; title["mirror-maker"] = "MirrorMaker 2"; title["java-connect"] = "Kafka Connect"
            title["java-streams"] = "Kafka Streams"; title["duckdb"] = "DuckDB"; title["machine"] = "The machine alone"
        }
        !($1 in seen) { seen[$1]; labels[++count] = $1 }
        $3 != "" { values[$1, $2] = values[$1, $2] " " $3 }
        function shown(number) {
            if (number >= 1000) return sprintf("%.0f", number)
            return sprintf(number >= 100 ? "%.0f" : number >= 10 ? "%.1f" : "%.2f", number)
        }
        function cell(text,    n, i, j, numbers, swap) {
            n = split(text, numbers, " ")
            if (n == 0) return "-"
            for (i = 2; i <= n; i++)
                for (j = i; j > 1 && numbers[j - 1] + 0 > numbers[j] + 0; j--) {
                    swap = numbers[j]; numbers[j] = numbers[j - 1]; numbers[j - 1] = swap
                }
            if (n == 1) return shown(numbers[1])
            return shown((numbers[int((n + 1) / 2)] + numbers[int(n / 2) + 1]) / 2) " (" shown(numbers[1]) " to " shown(numbers[n]) ")"
        }
        END {
            n = split(systems, names, " ")
            head = "| |"; rule = "|---|"
            for (i = 1; i <= n; i++) { head = head " " title[names[i]] " |"; rule = rule "---|" }
            print head; print rule
            for (l = 1; l <= count; l++) {
                line = "| " labels[l] " |"
                for (i = 1; i <= n; i++) line = line " " cell(values[labels[l], names[i]]) " |"
                print line
            }
        }' "${results:-$work/results}"
}

reversed() {
    local word all=
    for word; do all="$word $all"; done
    echo "$all"
}

# run_rounds [ROUNDS]: runs all systems in each round. Sets begin, and writes what the machine gives to $work/machine.
run_rounds() {
    local order rounds=${1:-$rounds}
    begin=$(now_ms)
    load_average=$(cut -d ' ' -f 1 /proc/loadavg)
    machine before >"$work/machine"
    for round in $(seq "$rounds"); do
        # Who comes first changes from round to round.
        order=$systems
        # shellcheck disable=SC2086 # They are separate words.
        [ $((round % 2)) = 1 ] || order=$(reversed $systems)
        for system in $order; do
            say "round $round of $rounds: $system"
            run_system
            stop "${brokers[@]}"
            brokers=()
            rm -rf "${work:?}/$system"
        done
    done
    machine after >>"$work/machine"
}

machine_line() {
    cat <<T
- **Machine:** $(nproc) cores of $(uname -sm) with $(awk '/^MemTotal/ { printf "%.0f GiB", $2 / 1048576 }' /proc/meminfo), $(date -u +%F). The load runs on the same cores. Load average before the run: $load_average
T
}
