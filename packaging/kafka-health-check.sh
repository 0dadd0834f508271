#!/bin/sh
# In the container image, under the names of Kafka's scripts: answers the calls that serve as health checks, for the
# broker in this container, and refuses all others. See docs/operating/containers.md.
set -eu
tool=$(basename "$0" .sh)
config=/etc/klamm/klamm.toml

fail() {
    echo "$tool: $*" >&2
    exit 1
}

case $tool in
kafka-topics) wanted=--list instead='"klamm topic create", "klamm topic --help" or KAFKA_CREATE_TOPICS' ;;
kafka-cluster) wanted=cluster-id instead='"klamm cluster --help"' ;;
*) wanted='' instead='"klamm cluster status"' ;;
esac
refuse() {
    fail "Klamm's image answers only \"$tool ${wanted:+$wanted }--bootstrap-server HOST:PORT\"." \
        "Use $instead instead, or \"klamm health --config $config\" as a health check."
}

action='' server=''
while [ $# != 0 ]; do
    case $1 in
    --bootstrap-server=*) server=${1#*=} ;;
    --bootstrap-server | -b) if [ $# = 1 ]; then refuse; else server=$2 && shift; fi ;;
    "$wanted") action=$1 ;;
    *) refuse ;;
    esac
    shift
done
if [ "$action" != "$wanted" ] || [ -z "$server" ]; then refuse; fi

# The broker has logged the notices about its settings already.
export RUST_LOG=error
settings=$(klamm config check --config $config)
setting() { echo "$settings" | sed -n "s/^$1 = \"\(.*\)\"$/\1/p"; }

is_this_broker() {
    address=${1#*://}
    for listener in $(echo "$settings" | sed -n 's/\.protocol = "kafka"$//p'); do
        case $settings in *"$listener.enabled = false"*) continue ;; esac
        bind=$(setting "$listener.bind")
        # Only an address of this container can be the source of a connection.
        [ "${bind##*:}" = "${address##*:}" ] &&
            nc -z -w 2 -s "${address%:*}" "${address%:*}" "${address##*:}" 2>/dev/null && return
    done
    return 1
}

klamm health --config $config >/dev/null || fail "the broker in this container isn't ready, and only that one is asked"
found=''
for address in $(echo "$server" | tr , ' '); do
    if is_this_broker "$address"; then found=$address; fi
done
[ -n "$found" ] || fail "$server is no listener for Kafka's clients in this container, and only those are asked"

ask() {
    klamm "$@" --bootstrap "$(setting listeners.native.bind)" --output json ||
        fail "\"klamm health --config $config\" is a health check that needs no login"
}
case $tool in
kafka-topics)
    topics=$(ask topic list)
    echo "$topics" | sed -n 's/^ *"name": "\(.*\)",$/\1/p'
    ;;
kafka-cluster)
    id=$(setting cluster.kafka_id)
    if [ -z "$id" ]; then
        status=$(ask cluster status)
        id=$(echo "$status" | sed -n 's/^ *"cluster_id": "\(.*\)",$/\1/p')
    fi
    echo "Cluster ID: $id"
    ;;
*) echo "$found is ready. Klamm's image doesn't list the versions of its APIs." ;;
esac
