#!/usr/bin/env bash
# Packs the binaries, the config, systemd units, shell completions, manual pages, and the documentation as Markdown and as a site:
#
#   packaging/build.sh [DIRECTORY [KLAMM [KLAMM_SQL]]]     default: target/package, and new release builds
#
# makes klamm-VERSION-MACHINE.tar.gz and, where there is dpkg, klamm_VERSION_ARCHITECTURE.deb. For another machine's
# binaries, release.sh sets KLAMM_TARGET to their Rust target, and KLAMM_EMULATOR to the command that runs them.
set -euo pipefail
if [[ ${1:-} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "$0"
    [[ $1 == @(-h|--help) ]] && exit || exit 2
fi
if [ $# != 0 ]; then
    readarray -t paths < <(realpath --canonicalize-missing --no-symlinks -- "$@")
    set -- "${paths[@]}"
fi
cd "$(dirname "$0")/.."

output=${1:-target/package}
klamm=${2:-${CARGO_TARGET_DIR:-target}/release/klamm}
[ -n "${2:-}" ] || cargo build --release --bin klamm
klamm_sql=${3:-${CARGO_TARGET_DIR:-target}/release/klamm-sql}
# Built separately, or the broker's dependencies would get the features that DataFusion turns on.
[ -n "${3:-}" ] || cargo build --release --package klamm-sql
target=${KLAMM_TARGET:-$(rustc --print host-tuple)}
read -ra run_klamm <<<"${KLAMM_EMULATOR:-}"
run_klamm+=("$klamm")
version=$("${run_klamm[@]}" --version | cut -d ' ' -f 2)
name=klamm-$version-${target%%-*}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$output"

# The files as they are installed.
root=$work/root
install -D "$klamm" "$root/usr/bin/klamm"
install -D "$klamm_sql" "$root/usr/bin/klamm-sql"
# release.sh brings stripped binaries, which this machine's strip may not understand.
[ -n "${KLAMM_TARGET:-}" ] || strip "$root"/usr/bin/*
install -D -m 644 -t "$root/usr/lib/systemd/system" packaging/*.service
install -D -m 644 /dev/null "$root/usr/share/bash-completion/completions/klamm"
install -D -m 644 /dev/null "$root/usr/share/zsh/vendor-completions/_klamm"
install -D -m 644 /dev/null "$root/usr/share/fish/vendor_completions.d/klamm.fish"
"${run_klamm[@]}" completions bash >"$root/usr/share/bash-completion/completions/klamm"
"${run_klamm[@]}" completions zsh >"$root/usr/share/zsh/vendor-completions/_klamm"
"${run_klamm[@]}" completions fish >"$root/usr/share/fish/vendor_completions.d/klamm.fish"
"${run_klamm[@]}" man "$root/usr/share/man/man1"
gzip -9n "$root"/usr/share/man/man1/*
packaging/licenses.py "$target" klamm klamm-sql >"$work/THIRD-PARTY-LICENSES"
documents=(README.md SECURITY.md LICENSE "$work/THIRD-PARTY-LICENSES" packaging/grafana.json packaging/alerts.yml)
install -D -m 644 -t "$root/usr/share/doc/klamm" "${documents[@]}"
packaging/site/build.py "$work/manual" >/dev/null
cp -r docs "$work/manual" "$root/usr/share/doc/klamm"
install -D -m 644 /dev/null "$root/etc/klamm/klamm.toml"
sed 's|^data_dir = "./data"$|data_dir = "/var/lib/klamm"|' config/klamm.toml >"$root/etc/klamm/klamm.toml"
grep -q '^data_dir = "/var/lib/klamm"$' "$root/etc/klamm/klamm.toml"

# The archive can be unpacked anywhere: its config uses a relative data directory.
mkdir "$work/$name"
cp -r "$root"/usr/bin/* "$root/usr/share/man" packaging/*.service "${documents[@]}" config docs "$work/manual" "$work/$name"
mkdir "$work/$name/completions"
find "$root/usr/share" -path '*completions*/*' -type f -exec cp -t "$work/$name/completions" {} +
mv "$work/$name/completions/klamm" "$work/$name/completions/klamm.bash"
chmod -R u=rwX,go=rX "$work"/*
tar -C "$work" --owner=0 --group=0 -czf "$output/$name.tar.gz" "$name"
echo "$output/$name.tar.gz"

if ! command -v dpkg-deb >/dev/null; then
    echo 'no .deb: there is no dpkg-deb'
    exit
fi
case $target in
x86_64-*) architecture=amd64 ;;
aarch64-*) architecture=arm64 ;;
*) architecture=$(dpkg --print-architecture) ;;
esac
install -d "$root/DEBIAN"
# Minimal systems drop all documentation but this file.
cat LICENSE "$work/THIRD-PARTY-LICENSES" | install -m 644 /dev/stdin "$root/usr/share/doc/klamm/copyright"
# dpkg-shlibdeps would ask for this machine's glibc, even if the binaries run on an older one.
linked=$(readelf --version-info "$root"/usr/bin/*)
libraries="libc6 (>= $(grep -o 'GLIBC_[0-9][0-9.]*' <<<"$linked" | cut -d _ -f 2 | sort -V | tail -n 1))"
[[ $linked != *libgcc_s* ]] || libraries+=', libgcc-s1 | libgcc1'
install -m 755 packaging/postinst packaging/prerm "$root/DEBIAN"
echo /etc/klamm/klamm.toml >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/control" <<END
Package: klamm
Version: ${version/-/\~}
Architecture: $architecture
Maintainer: The Klamm developers <klamm@localhost>
Depends: $libraries, adduser, procps, tzdata
Recommends: ca-certificates
Section: database
Priority: optional
Installed-Size: $(du -sk "$root" | cut -f 1)
Description: A distributed log broker for Kafka's clients
 One binary does Apache Kafka's job. Topics are partitioned and replicated,
 and unmodified Kafka clients connect to it. A second one runs SQL on topics.
END
dpkg-deb --root-owner-group -Zgzip --build "$root" "$output/klamm_${version}_$architecture.deb"
