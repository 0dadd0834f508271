# shellcheck shell=bash
# How .ci/run, .ci/full and .ci/quick compile, so that they share their builds. It is sourced from the repository's directory.

# Compiling takes half of the time. So little is optimised, and lints and docs use the build of the tests.
export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false CFLAGS='-O0 -g0' CXXFLAGS='-O0 -g0'
# The standard library's assertions take 7 % of the tests' time. Cargo.toml keeps them where they matter. Overflows still panic.
export CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false
export RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/clippy
# The compiler is up to a tenth faster if its allocator uses huge pages.
[ ! -e /sys/kernel/mm/transparent_hugepage ] || export MALLOC_CONF=thp:always,metadata_thp:always
# Many tests wait for brokers most of the time.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) + 2))}
target=${CARGO_TARGET_DIR:-$PWD/target}
export KLAMM_SQL=$target/sql/debug/klamm-sql

# step NAME COMMAND…: says its name and how long it took, so that the last line of a failed run tells what broke.
step() {
    local name=$1 began=$SECONDS
    shift
    printf '\n== %s\n' "$name"
    "$@"
    printf '== %s: %d s\n' "$name" $((SECONDS - began))
}

# Its dependencies take as long to compile as everything else, so they are kept with the third-party tools.
cargo_for_sql() {
    CARGO_BUILD_BUILD_DIR=${XDG_CACHE_HOME:-$HOME/.cache}/klamm/sql CARGO_TARGET_DIR=$target/sql cargo "$@" --package 'klamm-sql*'
}

# cargo_for_others COMMAND ARGUMENT…: for all other packages, also those that plain `cargo` leaves out.
cargo_for_others() {
    cargo "$1" --workspace --exclude 'klamm-sql*' "${@:2}"
}
