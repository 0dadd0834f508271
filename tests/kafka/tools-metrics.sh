# The checks of /metrics, with Prometheus and its promtool. It is sourced by tools.sh.

board=packaging/grafana.json
alerts=packaging/alerts.yml
alert_tests=tests/kafka/alerts-test.yml
prometheus_pid=
# How long Prometheus may take to have data. It starts to scrape five seconds after its own start.
scrape_seconds_max=30

# A topic's name can't be stranger than this, but a group's can be any text.
strange_topic=0.Strange_topic-
strange_groups=('say "cheese"' 'back\slash\n' 'ends with \' $'two\nlines' 'Fässer, 城 🌊' '{a="b",c} 1 # d')

dashboard_names=(
    # Grafana's board 7589 and Strimzi's exporter board
    kafka_brokers
    kafka_broker_info
    kafka_topic_partitions
    kafka_topic_partition_{current_offset,oldest_offset,in_sync_replica,leader,leader_is_preferred,replicas}
    kafka_topic_partition_under_replicated_partition
    kafka_consumergroup_{current_offset,current_offset_sum,lag,lag_sum,members}
    # Strimzi's broker board
    kafka_server_brokertopicmetrics_{messagesin,bytesin,bytesout,{total,failed}{produce,fetch}requests}_total
    kafka_server_replicamanager_{leadercount,partitioncount,underreplicatedpartitions,offlinereplicacount,isr{shrinks,expands}_total}
    kafka_controller_kafkacontroller_{activecontrollercount,offlinepartitionscount,fencedbrokercount}
    kafka_controller_controllerstats_uncleanleaderelections_total
    kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent
    kafka_server_socket_server_metrics_connection_count
    kafka_cluster_partition_{underminisr,atminisr,replicascount}
    kafka_log_log_size
    kafka_network_socketserver_networkprocessoravgidle_percent
    process_open_fds
    # Strimzi's KRaft board
    kafka_server_raftmetrics_{current_{epoch,leader,state},high_watermark,log_end_offset}
    # Strimzi's alerts
    kafka_server_replicamanager_underminisrpartitioncount
    kafka_log_logmanager_offlinelogdirectorycount
)

check_metrics() {
    local reason version
    if reason=$(lacks prometheus promtool curl jq); then
        skip metrics "$reason"
        return
    fi
    version=$(prometheus --version 2>&1 | sed -n 's/^prometheus, version \([0-9.]*\).*/\1/p')
    start_prometheus
    check promtool "$version" 'parses `/metrics` with strange topic and group names, and has no remark on a `klamm_*` metric' metrics_parse
    check Prometheus "$version" 'scrapes the broker, and reads group names with quotes, backslashes, newlines and non-ASCII text unchanged' metrics_scraped
    check Prometheus "$version" "finds the metrics for Grafana's board 7589 and for Strimzi's boards and alerts" metrics_of_dashboards
    check Prometheus "$version" "returns data for every query of \`$board\`" metrics_of_our_board
    check Prometheus "$version" "the rules of \`$alerts\` pass their unit tests, and raise no alert for a healthy broker" metrics_of_our_alerts
    stop $prometheus_pid
    prometheus_pid=
}

# Sets prometheus_pid and prometheus_address. The broker is its only target.
start_prometheus() {
    local log=$work/prometheus.log
    cat >"$work/prometheus.yml" <<P
global:
  evaluation_interval: 500ms
rule_files: ['rules/*.yml']
scrape_configs:
  - job_name: klamm
    scrape_interval: 500ms
    static_configs:
      - targets: ['${klamm_http#http://}']
P
    prometheus --config.file="$work/prometheus.yml" --storage.tsdb.path="$work/prometheus" \
        --web.listen-address=127.0.0.1:0 >"$log" 2>&1 &
    prometheus_pid=$!
    wait_until "$start_seconds_max" $prometheus_pid "$log" grep -qs 'Listening on' "$log"
    wait_until "$start_seconds_max" $prometheus_pid "$log" grep -q 'Server is ready' "$log"
    prometheus_address=$(sed -n 's/.*"Listening on".* address=\([0-9.:]*\).*/\1/p' "$log")
}

# ask_prometheus PATH [OPTION…]: prints the answer of its API.
ask_prometheus() {
    curl -sS --noproxy '*' --max-time "$check_seconds_max" --get "http://$prometheus_address/api/v1/$1" "${@:2}"
}

# await_data QUERY: until it returns a number. It fails at once if Prometheus refuses the query.
await_data() {
    local end=$((SECONDS + scrape_seconds_max)) answer
    while answer=$(ask_prometheus query --data-urlencode "query=$1"); do
        ! jq -e 'any(.data.result[]?; .value[1] != "NaN")' <<<"$answer" >/dev/null || return 0
        [[ $answer = *'"status":"success"'* && $SECONDS -lt $end ]] || break
        sleep 0.25
    done
    printf 'no data for %s: %s\n' "$1" "$answer"
    ask_prometheus targets | jq -c '.data.activeTargets[] | {health, lastError}'
    return 1
}

metrics_parse() {
    local name pid pids=() rc=0
    "$klamm" topic create $strange_topic --partitions 2
    seq 10 | "$klamm" produce $strange_topic
    for name in "${strange_groups[@]}"; do
        fails "$klamm" topic create "$name"
        timeout "$check_seconds_max" "$klamm" consume $strange_topic --group "$name" --max 4 >/dev/null &
        pids+=($!)
    done
    # Side by side, since a new group waits a few seconds for more members.
    for pid in "${pids[@]}"; do wait "$pid"; done
    curl -fsS --noproxy '*' --max-time "$check_seconds_max" "$klamm_http/metrics" >"$work/metrics"
    equal "$(grep -c '^kafka_consumergroup_lag_sum{' "$work/metrics")" ${#strange_groups[@]}
    # The status 3 means that the text is valid, with remarks. Kafka's dashboards dictate the names kafka_*.
    promtool check metrics <"$work/metrics" >"$work/remarks" 2>&1 || rc=$?
    equal "$(grep -v '^kafka_' "$work/remarks")" ''
    [ $rc = 0 ] || equal $rc 3
}

metrics_scraped() {
    local name
    await_data 'up == 1'
    for name in "${strange_groups[@]}"; do
        # A string of JSON is one of PromQL too.
        name=$(jq -n --arg name "$name" '$name')
        await_data "kafka_consumergroup_lag_sum{consumergroup=$name, topic=\"$strange_topic\"} == 6"
    done
}

metrics_of_dashboards() {
    ask_prometheus label/__name__/values | jq -r '.data[]' >"$work/names"
    ! printf '%s\n' "${dashboard_names[@]}" | grep -vxFf "$work/names" | sed 's/^/missing: /' | grep .
}

metrics_of_our_board() {
    local query
    # A percentile is NaN unless something happens between two scrapes.
    seq 10 | "$klamm" produce $strange_topic
    jq -er '.. | .expr? // empty | gsub("\n"; " ")' "$board" >"$work/queries"
    while read -r query; do
        await_data "${query//'$__rate_interval'/5m}"
    done <"$work/queries"
}

metrics_of_our_alerts() {
    local names name
    promtool test rules "$alert_tests"
    names=$(sed -n 's/^ *- alert: //p' "$alerts" | grep .)
    for name in $names; do
        grep -qF "alertname=\"$name\"" "$alert_tests" || { echo "no test fires $name" && return 1; }
    done
    await_data klamm_damaged_logs
    # A misspelled metric would never alert. This broker has no bucket or certificate, so the source counts too.
    ask_prometheus label/__name__/values >"$work/names"
    for name in $(grep -oE '\b(klamm|kafka)_\w+' "$alerts" | sort -u); do
        grep -rqF "\"$name\"" "$work/names" src/broker/services/metrics || { echo "there is no $name" && return 1; }
    done
    # Loaded only now, so that no rule is evaluated without data.
    install -D "$alerts" "$work/rules/alerts.yml"
    kill -HUP $prometheus_pid
    wait_until "$scrape_seconds_max" $prometheus_pid "$work/rules.diff" rules_are_quiet "$names"
}

# rules_are_quiet NAMES: Prometheus has evaluated these, and each has a `for`, a severity and a summary.
rules_are_quiet() {
    ask_prometheus rules | jq -r '.data.groups[].rules[] |
        if .health == "ok" and .state == "inactive" and .duration > 0 and .labels.severity and .annotations.summary
        then .name else tojson end' | diff <(echo "$1") - >"$work/rules.diff"
}
