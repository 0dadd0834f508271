# shellcheck shell=bash
# What the examples of klamm-streams share. It is sourced, from the repository's directory.

# shellcheck source=examples/support/example.sh
. examples/support/example.sh

# prepare_example NAME: builds it, and starts a temporary broker.
prepare_example() {
    build_klamm
    if [ -z "${KLAMM_EXAMPLES:-}" ]; then
        say 'building the example'
        cargo build --quiet --package klamm-streams --example "$1"
    fi
    program=$(realpath "${KLAMM_EXAMPLES:-$target/debug/examples}/$1")
    work=$(mktemp -d)
    trap 'stop "${pids[@]}"; stop_dev; rm -rf "$work"' EXIT
    start_dev
}

# start_example NAME: in the background, with the name as its argument.
start_example() {
    (cd "$work" && exec "$program" "$1" 2>>"$1.log") &
    pids[$1]=$!
}

# records TOPIC: the keys and values of the committed ones.
records() {
    "$KLAMM" consume "$1" --output json | sed -E 's/.*"key":"([^"]*)","value":"(.*)","headers".*/\1 \2/; s/\\"/"/g'
}

# has_records COUNT TOPIC: at least COUNT.
has_records() {
    [ "$(records "$2" 2>/dev/null | wc -l)" -ge "$1" ]
}
