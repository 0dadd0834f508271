# shellcheck shell=bash
# Runs one function at a time beside a script's own steps, which often leave a core idle. It is sourced.

background_log=$(mktemp)
background_group=
trap '[ -z "$background_group" ] || kill -- "-$background_group" 2>/dev/null || true; rm -f "$background_log"' EXIT

# in_background COMMAND…: starts it in a process group of its own, which ends with the script.
in_background() {
    set -m
    "$@" >"$background_log" 2>&1 </dev/null &
    background_group=$!
    set +m
}

# when_idle COMMAND…: gives it only the CPU time that others leave, so that it doesn't disturb tests.
when_idle() {
    renice -n 19 -p $BASHPID >/dev/null
    "$@"
}

# await NAME: waits for the command in the background, prints its output, and fails if it has.
await() {
    local status=0 began=$SECONDS
    wait "$background_group" || status=$?
    background_group=
    cat "$background_log"
    [ $status != 0 ] || printf '\n== waited for %s: %d s\n' "$1" $((SECONDS - began))
    return $status
}
