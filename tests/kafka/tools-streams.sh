# The checks of streams groups, with the application of examples/streams. It is sourced by tools.sh.
# shellcheck shell=bash disable=SC2154 # The files share variables.

check_streams_groups() {
    java_check 'Kafka Streams' 'counts words exactly once, and continues as a streams group (KIP-1071)' streams_counts
    java_check StreamsGroupCommand 'lists, resets and deletes a streams group, with its internal topics' streams_tools
}

streams_groups() {
    at streams.StreamsGroupCommand "$@"
}

# count_a_word PROTOCOL COUNTS: the application reads one more word, and its whole output is COUNTS.
count_a_word() (
    printf '1\tword\n' | "$klamm" produce text-lines --key-separator $'\t'
    GROUP_PROTOCOL=$1 java "${java_options[@]}" -cp "$kafka_lib/*" examples/streams/TextStreams.java \
        "$klamm_kafka" text "$work/state-$1" "$(date +%s000)" &
    trap 'kill $!; wait $! || true' EXIT
    equal "$(timeout "$check_seconds_max" "$klamm" consume text-counts --follow --isolation read_committed --max "$(wc -w <<<"$2")" | xargs)" "$2"
    "$klamm" group describe text | says 'StreamThread' '^text-lines .* [^ ]{22,}$'
    [ "$1" = classic ] || streams_groups --describe --group text --members | says 'ACTIVE: 0:\[0\]'
)

text_group_empties() {
    wait_until 60 "$klamm_pid" /dev/null is_text_group_empty
}

is_text_group_empty() {
    "$klamm" group list | grep '^text .*Empty'
}

streams_counts() {
    for topic in lines counts mentions; do
        "$klamm" topic create "text-$topic" --partitions 1
    done
    "$klamm" config set --group text streams.initial.rebalance.delay.ms=0 streams.session.timeout.ms=10s
    count_a_word classic 1
    text_group_empties
    count_a_word streams '1 2'
}

streams_tools() {
    text_group_empties
    streams_groups --list --state | says '^text +Empty'
    streams_groups --reset-offsets --group text --input-topic text-lines --to-earliest --execute | says '^text +text-lines +0 +0'
    streams_groups --delete --group text --delete-all-internal-topics | says 'was successful'
    "$klamm" topic list | fails grep '^text-.*-changelog'
}
