# shellcheck shell=bash
# Adds to side-by-side.sh a load generator that extends Generator.java, and is compiled into $work/classes. It is sourced,
# from the repository's directory.

kafka_pom=benches/pom.xml
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

# No command of the generator takes longer.
command_seconds_max=300

await_broker() {
    wait_until "$start_seconds_max" "${brokers[number - 1]}" /dev/null listens "$address"
}

# start_generator CLASS: one JVM serves all loads of a system, so that they are measured with compiled code.
start_generator() {
    coproc generator {
        exec java "${generator_heap[@]}" "${jvm_options[@]}" -cp "$work/classes:$kafka_lib/*" "$1" "$address" \
            2>"$work/generator.log"
    }
    generator_pid=$!
}

# load COMMAND ARGUMENT…: sets measured to the generator's answer.
load() {
    echo "$*" >&"${generator[1]}"
    read -r -t $command_seconds_max -u "${generator[0]}" measured || {
        say "$system can't: $*"
        tail -n 20 "$work/generator.log" >&2
        return 1
    }
}

# rows LABEL NAME: the median and the 99th percentile of one of the generator's times.
rows() {
    row "$1: p50, ms" "$(value "$2_p50" <<<"$measured")"
    row "$1: p99, ms" "$(value "$2_p99" <<<"$measured")"
}

# finish_kill LABEL NAME: records one of the generator's times after it has killed a node, and starts that node again.
finish_kill() {
    local label=$1 number
    [ "$(value is_controller <<<"$measured")" = false ] || label="$label, if it is the active controller too"
    row "$label, ms" "$(value "$2" <<<"$measured")"
    number=$(value node <<<"$measured")
    wait "${brokers[number - 1]}" 2>/dev/null || true
    start_node
}
