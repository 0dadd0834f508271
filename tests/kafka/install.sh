#!/usr/bin/env bash
# Downloads and builds the third-party tools and libraries for tools.sh, into ${XDG_CACHE_HOME:-~/.cache}/klamm.
# It needs neither Klamm's binary nor its target directory, so it can run while Klamm is built. tools.sh calls it
# too: a second run waits for the first, and does nothing if the cache is up to date.
#
# It leaves out a language whose toolchain is missing, and a Debian package that apt doesn't offer. tools.sh reports
# their checks as skipped. Any other error, such as a program in libraries/ that doesn't compile, is a failure.
#
# With the argument "quick" it installs only what the gate needs: Python's libraries and Debian's packages.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/kafka/apache.sh

# These functions get the directory to fill. They run in a condition, where `set -e` has no effect.

# Without optimisation and debug information, since compiling takes far longer than the checks.
build_go() {
    CGO_ENABLED=1 CGO_CFLAGS=-O0 \
        go build -C $libraries -buildvcs=false -gcflags=all='-N -l -dwarf=false' -ldflags='-s -w' -o "$1/libraries" .
}

# In a target directory of its own, since Cargo locks Klamm's during a build. It is kept, so that a change to the
# program doesn't compile its dependencies again.
build_rust() {
    cargo build --locked --manifest-path $libraries/converter/Cargo.toml --target-dir "$cache/cargo" &&
        cp "$cache/cargo/debug/converter" "$1"
}

failed=0

# unless 'LACKS…' WHAT COMMAND…: runs the command, unless the machine lacks something for it.
unless() {
    local reason
    if reason=$($1); then
        echo "not installed: $2: $reason" >&2
    else
        "${@:3}" || failed=1
    fi
}

unless python_lacks 'libraries of Python' fill_once "$python_dir" install_python
if [ "${1:-}" != quick ]; then
    unless java_lacks "Kafka's own tools" bring_kafka
    unless java_lacks "Kafka's newest tools" with_newest_kafka true
    unless node_lacks 'libraries of Node.js' fill_once "$node_dir" install_npm $libraries
    unless go_lacks 'libraries of Go' fill_once "$go_dir" build_go
    unless rust_lacks 'libraries of Rust' fill_once "$rust_dir" build_rust
    unless java_lacks 'Spring Kafka' fill_once "$spring_dir" install_maven $applications/spring/pom.xml
    unless java_lacks JUnit fill_once "$junit_dir" install_maven $applications/junit/pom.xml
    unless java_lacks Debezium fill_once "$debezium_dir" install_maven $applications/debezium/pom.xml
    unless python_lacks chDB fill_once "$chdb_dir" install_pip $applications/clickhouse/requirements.txt
fi

# A new machine has no package lists, or old ones. Only root can update them.
if lacks $debian_packages >/dev/null && command -v apt-get >/dev/null && [ "$(id -u)" = 0 ]; then
    mkdir -p "$cache"
    flock "$cache/apt.lock" apt-get -qq update || true
fi
for package in $debian_packages; do
    command -v "$package" >/dev/null ||
        unless "debian_lacks $package" "$package" fill_once "$debian_dir-$package" unpack_debian "$package"
done
exit $failed
