# The checks of share groups. It is sourced by tools.sh, and check_shapes runs them on its topics.
# shellcheck shell=bash disable=SC2154 # The files share variables.

check_queues() {
    if [ -z "$java_reason" ]; then
        check_share_reader ConsoleShareConsumer "$kafka_version" committed java_shares
        java_check ShareGroupCommand "lists, describes, resets and deletes share groups; Kafka's formatter reads their state" share_tools
    fi
    if ! python_lacks >/dev/null; then
        check_share_reader confluent-kafka "$(library_version confluent-kafka)" committed \
            timeout "$check_seconds_max" "$python" "$libraries/confluent_client.py" share
    fi
    if ! go_lacks >/dev/null; then
        check_share_reader franz-go "$(library_version franz-go)" uncommitted "$go_libraries" franz-go-share consume
    fi
}

# check_share_reader NAME VERSION ISOLATION COMMAND…: the command gets `BOOTSTRAP TOPIC GROUP COUNT`.
check_share_reader() {
    check "$1" "$2" "in a share group: acquires and accepts all shapes of log (read_$3)" shares_shapes "$1" "${@:3}"
}

shares_shapes() {
    local shape group expected
    for shape in $shapes; do
        group=share-$1-$shape expected=$work/$shape.$2
        "$klamm" config set --group "$group" share.auto.offset.reset=earliest "share.isolation.level=read_$2"
        "${@:3}" "$klamm_kafka" "$shape" "$group" "$(wc -l <"$expected")" | cmp "$expected" -
        "$klamm" queue describe "$group" | says "^$shape +0 +[1-9]"
    done
}

java_shares() {
    at consumer.ConsoleShareConsumer --topic "$2" --group "$3" --max-messages "$4" --timeout-ms 60000
}

share_groups() {
    at consumer.group.ShareGroupCommand "$@"
}

share_tools() {
    "$klamm" topic create jobs
    seq 5 | "$klamm" produce jobs
    "$klamm" queue work jobs --max 2 -- true
    share_groups --list --state | says '^jobs +Empty'
    share_groups --describe --group jobs | says '^jobs +jobs +0 +2 +3 *$'
    share_groups --reset-offsets --group jobs --topic jobs --to-earliest --execute
    equal "$(java_shares - jobs jobs 5 | xargs)" '1 2 3 4 5'
    consume __share_group_state "$(offsets_partition jobs)" earliest 1 \
        --formatter org.apache.kafka.tools.consumer.group.share.ShareGroupStateMessageFormatter | says '"startOffset":-1'
    share_groups --delete-offsets --group jobs --topic jobs | says '^jobs +Successful'
    share_groups --delete --group jobs | says 'was successful'
}
