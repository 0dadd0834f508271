# The checks of clients that stay connected while things happen to their topic and its brokers: each must go on by
# itself, with nothing set but the addresses. It is sourced by tools.sh.

steady=$work/steady
steady_clients='franz-go sarama kafka-python librdkafka java'
# franz-go never goes over to a topic that was created again: its users have to purge the old one first.
recreating_clients=${steady_clients#franz-go }
steady_pids=()

# Says what is missing for all of them, and succeeds if anything is.
steady_lacks() {
    if [ ! -x "$go_libraries" ] || [ ! -x "$python" ]; then
        echo 'the libraries of Go or Python are missing'
    elif ! java --list-modules | grep -q '^jdk.compiler'; then
        echo 'java has no compiler'
    else
        return 1
    fi
}

# At the three nodes of tools-cluster.sh, and at one whose disk is a small one, which only root can mount.
check_steady_clients() {
    local reason clients='franz-go, sarama, kafka-python, librdkafka and Java'
    if reason=$(steady_lacks); then
        skip 'clients that stay connected' "$reason"
        return
    fi
    check "$clients" '-' 'continue after all partitions of their topic have moved, and all but franz-go after it was deleted and created again' clients_go_on
    if [ "$(id -u)" = 0 ]; then
        check "$clients" '-' 'continue after the disk was full and has space again, with a restart of the broker in between' clients_go_on_after_a_full_disk
    else
        skip 'clients of a broker whose disk is full' 'only root can mount a small one'
    fi
}

# steady_client CLIENT COMMAND ARGUMENT…: runs the small program of a client.
steady_client() {
    case $1 in
    franz-go | sarama) exec "$go_libraries" "$@" ;;
    kafka-python) exec "$python" "$libraries/kafka_python_client.py" "${@:2}" ;;
    librdkafka) exec "$python" "$libraries/confluent_client.py" "${@:2}" ;;
    java) exec java "${java_options[@]}" -cp "$kafka_lib/*" "$libraries/Steady.java" "${@:2}" ;;
    esac
}

# start_steady: each client sends to a topic of its own, and follows it. Numbers come for as long as this goes on.
start_steady() {
    local client dir
    rm -rf "$steady"
    for client in $steady_clients; do
        dir=$steady/$client
        mkdir -p "$dir"
        mkfifo "$dir/lines"
        "$klamm" topic create "steady-$client"
        steady_client "$client" follow "$klamm_kafka" "steady-$client" "steady-$client" >"$dir/read" 2>"$dir/follow.log" &
        steady_pids+=($!)
        steady_client "$client" send "$klamm_kafka" "steady-$client" <"$dir/lines" >"$dir/sent" 2>"$dir/send.log" &
        steady_pids+=($!)
    done
    feed &
    steady_pids+=($!)
    go_on 'at the start' $steady_clients
}

# feed: a number for each client, twenty times a second.
feed() {
    local client number=0 fd fds=()
    for client in $steady_clients; do
        exec {fd}>"$steady/$client/lines"
        fds+=("$fd")
    done
    while true; do
        number=$((number + 1))
        echo $number >"$steady/number.new"
        mv "$steady/number.new" "$steady/number"
        for fd in "${fds[@]}"; do echo $number >&"$fd"; done
        sleep 0.05
    done
}

# go_on WHEN CLIENT…: a number that is made from now on is acknowledged to each client, and comes back to it.
go_on() {
    local when=$1 client number=0
    shift
    [ ! -e "$steady/number" ] || number=$(cat "$steady/number")
    for client; do
        wait_until "$check_seconds_max" $$ "$steady/$client/send.log" beyond "$number" "$steady/$client/sent" || {
            echo "$client doesn't send $when"
            return 1
        }
        wait_until "$check_seconds_max" $$ "$steady/$client/follow.log" beyond "$number" "$steady/$client/read" || {
            echo "$client doesn't read $when"
            return 1
        }
    done
}

# beyond NUMBER FILE: there is a larger one.
beyond() {
    awk -v number="$1" '$1 + 0 > number { found = 1; exit } END { exit !found }' "$2"
}

# At three nodes.
clients_go_on() {
    local client leader
    trap 'stop "${steady_pids[@]}"' EXIT
    start_steady
    for client in $recreating_clients; do
        "$klamm" topic delete "steady-$client"
        # A client that asks for its topic in between has created it already.
        "$klamm" topic create "steady-$client" || true
    done
    go_on 'after its topic was deleted and created again' $recreating_clients
    for client in $steady_clients; do
        leader=$("$klamm" topic describe "steady-$client" --output json | sed -n 's/.*"leader": \([0-9]*\),.*/\1/p')
        printf '{"topic":"steady-%s","partition":0,"replicas":[%d]}\n' "$client" $((leader % 3 + 1))
    done | paste -sd, | sed 's/.*/{"version":1,"partitions":[&]}/' >"$steady/move.json"
    "$klamm" topic reassign execute --file "$steady/move.json" --wait
    go_on 'after all its partitions moved' $steady_clients
}

# At a node of its own, whose disk is a small one.
clients_go_on_after_a_full_disk() {
    local disk=$work/disk kafka_bind
    trap 'stop "${steady_pids[@]}" $klamm_pid; umount -l "$work/disk"' EXIT
    mkdir -p "$disk"
    mount -t tmpfs -o size=64M tmpfs "$disk"
    free_port
    kafka_bind=127.0.0.1:$port
    start_klamm "$klamm" "$disk"
    export KLAMM_BOOTSTRAP=$klamm_native
    start_steady
    head -c 1G /dev/zero >"$disk/other" || true
    kill -9 "$klamm_pid"
    wait "$klamm_pid" || true
    # It says that it can't start, or starts and takes nothing.
    start_klamm "$klamm" "$disk" || true
    stop "$klamm_pid"
    rm "$disk/other"
    start_klamm "$klamm" "$disk"
    export KLAMM_BOOTSTRAP=$klamm_native
    go_on 'after the disk was full, and cleared' $steady_clients
}
