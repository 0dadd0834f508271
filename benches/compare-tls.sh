#!/usr/bin/env bash
# What TLS costs a broker of Klamm and of Apache Kafka, one after the other, with Kafka's own generators. Each broker
# serves the same load with and without TLS. It prints a table in Markdown; what it does meanwhile goes to stderr.
#
#   benches/compare-tls.sh
#
# It needs Java 25, Maven and openssl, and takes the variables of compare-transactions.sh.
set -euo pipefail
cd "$(dirname "$0")/.."
kafka_pom=benches/pom.xml
. benches/side-by-side.sh

nodes=1
systems=${KLAMM_COMPARE_SYSTEMS:-klamm kafka}

# What a row writes, and reads back.
row_bytes=$(scaled 1024000000)
partitions=6
warm_up_passes=12
handshake_seconds=5
row_seconds_max=300

await_broker() {
    wait_until "$start_seconds_max" "${brokers[0]}" /dev/null listens "$address"
}

# Kafka needs a second port for TLS. Klamm has both on one.
prepare_kafka() {
    format_kafka "$home/1" 1 "$all_peers" "${clients[0]}" 1
    free_port
    tls_address=127.0.0.1:$port
    cat "$certificates"/node.{key,crt} >"$home/1/node.pem"
    cat >>"$home/1/server.properties" <<P
listeners=PLAINTEXT://${clients[0]},SSL://$tls_address,CONTROLLER://${all_peers#*@}
advertised.listeners=PLAINTEXT://${clients[0]},SSL://$tls_address
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT
ssl.keystore.type=PEM
ssl.keystore.location=$home/1/node.pem
P
}

java_tool() {
    timeout "$row_seconds_max" java "${generator_heap[@]}" "${jvm_options[@]}" -cp "$kafka_lib/*" \
        "org.apache.kafka.tools.$1" --bootstrap-server "${addresses[$mode]}" --command-config "$work/$mode.properties" \
        "${@:2}" >>"$work/generators.log" 2>&1 || {
        tail "$work/generators.log" >&2
        return 1
    }
}

# cpu_seconds COMMAND…: what the command costs the broker.
cpu_seconds() {
    local before
    before=$(cpu_ticks)
    "$@" || return
    awk -v ticks=$(($(cpu_ticks) - before)) -v hz="$(getconf CLK_TCK)" 'BEGIN { print ticks / hz }'
}

# write_and_read TOPIC SIZE RECORDS: sets the costs of this mode.
write_and_read() {
    java_tool TopicCommand --create --topic "$1" --partitions $partitions
    costs[produce,$mode]=$(cpu_seconds java_tool ProducerPerformance --topic "$1" --num-records "$3" --record-size "$2" \
        --throughput -1 --command-property acks=all batch.size=262144)
    costs[consume,$mode]=$(cpu_seconds java_tool ConsumerPerformance --topic "$1" --num-records "$3")
    forget_data
}

# records SIZE NAME BYTES
records() {
    local count=$(($3 / $1)) load
    for mode in "${modes[@]}"; do
        write_and_read "$mode-$1" "$1" $count
    done
    for load in produce consume; do
        for mode in plaintext TLS; do
            row "$load $2, $mode: CPU µs per record" "$(awk "BEGIN { print ${costs[$load,$mode]} / $count * 1e6 }")"
        done
        row "$load $2: TLS as a multiple of plaintext" "$(awk "BEGIN { print ${costs[$load,TLS]} / ${costs[$load,plaintext]} }")"
    done
}

# connect_repeatedly CLIENTS
connect_repeatedly() {
    seq "$1" | OPENSSL_CONF=$work/openssl.cnf xargs -P "$1" -I {} \
        openssl s_time -connect "${addresses[TLS]}" -new -time $handshake_seconds | grep ' real seconds' >"$work/handshakes"
}

# A single client lets the broker sleep between its messages. Many keep it busy, as when all come back after an outage.
handshakes() {
    local clients seconds
    for clients in 16 1; do
        seconds=$(cpu_seconds connect_repeatedly $clients)
        row "full handshakes per CPU second, $clients at a time" \
            "$(awk -v seconds="$seconds" '{ sum += $1 } END { print sum / seconds }' "$work/handshakes")"
    done
}

run_system() {
    local flush=synced tls_address= pass size mode modes=(plaintext TLS)
    local -A costs addresses
    start_brokers
    addresses=([plaintext]=$address [TLS]=${tls_address:-$address})
    [ $((round % 2)) = 1 ] || modes=(TLS plaintext)
    # For a JVM to compile its code.
    for pass in $(seq $warm_up_passes); do
        size=$((pass % 2 ? 16384 : 1024))
        mode=TLS write_and_read "warm-up-$pass" $size $((row_bytes / size))
        [ "$system" != klamm ] || break
    done
    records 16384 '16 KiB' "$row_bytes"
    records 100 '100 B' $((row_bytes / 2))
    handshakes
}

prepare
"$klamm" security init --out "$work/security" >/dev/null
certificates=$work/security/node-1
export KLAMM__TLS__CERTIFICATE_FILE=$certificates/node.crt KLAMM__TLS__KEY_FILE=$certificates/node.key
export KLAMM__LISTENERS__KAFKA__TLS=optional KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS=0
: >"$work/plaintext.properties"
printf '%s\n' security.protocol=SSL ssl.truststore.type=PEM "ssl.truststore.location=$certificates/ca.crt" >"$work/TLS.properties"
# The key exchange that Kafka's clients prefer, whatever this machine's config of OpenSSL says.
printf '%s\n' openssl_conf=init '[init]' ssl_conf=ssl '[ssl]' system_default=tls '[tls]' Groups=X25519:P-256 >"$work/openssl.cnf"
run_rounds

cat <<T
- **Systems:** one node of Apache Kafka $kafka_version (${broker_heap[*]}, its defaults) and of Klamm $(git describe --always --dirty 2>/dev/null || true), with the same P-256
  certificate. Each chooses its preferred cipher. Klamm syncs before it acknowledges, and Kafka doesn't.
$(machine_line)
- **Load:** Kafka's ProducerPerformance (acks=all, batch.size=262144) and ConsumerPerformance, $((row_bytes / 1000000)) MB of large records or half as much
  of small ones, to $partitions partitions. Handshakes are those of \`openssl s_time -new\` with X25519.
- **Figures:** the broker's CPU time; medians of the rounds ($rounds), with the range in brackets; $((($(now_ms) - begin) / 1000)) s.

$(table)
T
