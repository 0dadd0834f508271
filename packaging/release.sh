#!/usr/bin/env bash
# Builds a release for any Linux with glibc 2.28: an archive, a .deb and a Python wheel for each machine, and SHA256SUMS.
#
#   packaging/release.sh [--wheel] [MACHINE…]     x86_64 or aarch64; by default both
#
# --wheel builds only the wheel, by default for this machine. The files go to target/release-files. Zig and maturin are
# installed in the user's cache directory.
set -euo pipefail
script=$(realpath "$0")
cd "$(dirname "$script")/.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

glibc=2.28
target_dir=$(realpath -m "${CARGO_TARGET_DIR:-target}")
output=$target_dir/release-files

usage() {
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "$script"
    exit "$1"
}

fail() {
    echo "release: $*" >&2
    exit 1
}

# select_machine MACHINE: sets triple, and emulator if this machine needs one to run its programs.
select_machine() {
    triple=$1-unknown-linux-gnu emulator=
    [ "$1" = "$(uname -m)" ] || emulator="qemu-$1 -L /usr/$1-linux-gnu"
}

# check_requirements MACHINE: so that the build doesn't fail at its end.
check_requirements() {
    [ -d "$(rustc --print target-libdir --target "$triple")" ] || fail "run this first: rustup target add $triple"
    ! $only_wheel || return 0
    ! reason=$(lacks dpkg-deb readelf) || fail "$reason"
    if [ -n "$emulator" ] && ! { command -v "qemu-$1" >/dev/null && [ -d "/usr/$1-linux-gnu/lib" ]; }; then
        fail "running $1 programs needs Debian's qemu-user, and libc6-arm64-cross or libc6-amd64-cross"
    fi
}

# maturin fails if the binary needs a newer glibc.
build_wheel() (
    packaging/licenses.py "$triple" klamm >src/python/THIRD-PARTY-LICENSES
    cd src/python
    maturin build --zig --compatibility "manylinux_${glibc/./_}" --target "$triple" --target-dir "$target_dir" \
        --compression-level 9 --out "$output"
)

# build_packages MACHINE: they get the wheel's klamm, so that all files of a release have the same binary.
build_packages() {
    local unpacked=$target_dir/$triple/wheel klamm
    rm -rf "$unpacked"
    python3 -m zipfile --extract "$output"/klamm-*_"$1".whl "$unpacked"
    klamm=$(echo "$unpacked"/klamm-*.data/scripts/klamm)
    chmod +x "$klamm"
    cargo-zigbuild rustc --locked --release --package klamm-sql --bin klamm-sql --target "$triple.$glibc" \
        --target-dir "$target_dir" -- -C strip=symbols
    KLAMM_TARGET=$triple KLAMM_EMULATOR=$emulator \
        packaging/build.sh "$output" "$klamm" "$target_dir/$triple/release/klamm-sql"
}

only_wheel=false machines=()
for argument; do
    case ${argument,,} in
    --wheel) only_wheel=true ;;
    x86_64 | x86-64 | amd64) machines+=(x86_64) ;;
    aarch64 | arm64) machines+=(aarch64) ;;
    -h | --help) usage 0 ;;
    *) echo "release: there is no machine or option $argument" >&2 && usage 2 >&2 ;;
    esac
done
if [ ${#machines[@]} = 0 ]; then
    $only_wheel && machines=("$(uname -m)") || machines=(x86_64 aarch64)
fi

! reason=$(lacks cargo cc || python_lacks) || fail "$reason"
for machine in "${machines[@]}"; do
    select_machine "$machine"
    check_requirements "$machine"
done
tools=$(python3 -VV | cached release-tools - packaging/requirements.txt)
fill_once "$tools" install_pip packaging/requirements.txt
PATH=$tools/bin:$PATH

# The checksums must not vouch for the files of an earlier build. An archive that was unpacked here stays, with its data.
rm -f "$output"/{klamm*.{whl,tar.gz,deb},SHA256SUMS}
for machine in "${machines[@]}"; do
    select_machine "$machine"
    build_wheel
    $only_wheel || build_packages "$machine"
done
cd "$output"
shopt -s nullglob
sha256sum -- klamm*.{whl,tar.gz,deb} | tee SHA256SUMS
