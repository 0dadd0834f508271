# The checks of client metrics (KIP-714). It is sourced by tools.sh.
# shellcheck shell=bash disable=SC2154 # The files share variables.

check_client_metrics() {
    local what='sends its metrics, which the broker exports (KIP-714)'
    if [ -z "$java_reason" ]; then
        java_check ConsoleProducer "$what" reports_metrics java \
            at ConsoleProducer --topic reported --command-property client.id=java
        java_check ClientMetricsCommand 'lists and deletes subscriptions' metrics_subscriptions
    fi
    if ! python_lacks >/dev/null; then
        check confluent-kafka "$(library_version confluent-kafka)" "$what" reports_metrics python "$python" -c "
import sys, confluent_kafka
producer = confluent_kafka.Producer({'bootstrap.servers': '$klamm_kafka', 'client.id': 'python'})
producer.list_topics()
sys.stdin.read()"
    fi
}

# reports_metrics CLIENT_ID COMMAND…: the command is a producer that runs until its input ends.
reports_metrics() {
    "$klamm" config set --client-metrics "$1" 'metrics=*' interval.ms=200 "match=client_id=$1"
    wait_until 60 "$klamm_pid" /dev/null has_reported "$1" | "${@:2}"
}

has_reported() {
    curl -fsS --noproxy '*' "$klamm_http/metrics" >"$work/scraped"
    grep -q "^kafka_client_producer_connection_creation_total{client_id=\"$1\",.*} [1-9]" "$work/scraped"
}

metrics_subscriptions() {
    at ClientMetricsCommand --list | says '^java$'
    at ClientMetricsCommand --delete --name java
    "$klamm" config show --client-metrics java | says '^interval.ms +300000 +default'
}
