#!/usr/bin/env bash
# Builds an earlier release from the repository's history, unless it is in the cache, and prints the binary's path.
#
#   tests/cluster/build-release.sh VERSION
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

case ${1:-} in
0.1.0) commit=66d215b ;;
0.2.0) commit=477a72e ;;
0.3.0) commit=d3d06f3c ;;
0.4.0) commit=ebba4707 ;;
*) echo "usage: $0 0.1.0|0.2.0|0.3.0|0.4.0" >&2 && exit 2 ;;
esac

# The releases share a target directory, so that their dependencies are compiled once. The lock keeps a second build out
# until the copy.
build() (
    export CARGO_TARGET_DIR=$cache/releases CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false CFLAGS='-O0 -g0'
    unset RUSTC_WORKSPACE_WRAPPER
    exec 8>"$cache/releases.lock" && flock 8 &&
        unpack_release "$commit" "$1" &&
        (cd "$1/source" && cargo build --locked --bin klamm) &&
        cp "$CARGO_TARGET_DIR/debug/klamm" "$1" && rm -r "${1:?}/source"
)

fill_once "$cache/release-$commit" build
echo "$cache/release-$commit/klamm"
