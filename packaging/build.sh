#!/usr/bin/env bash
# Packs the binaries, the config, systemd units, shell completions, manual pages and the documentation:
#
#   packaging/build.sh [DIRECTORY [KLAMM [KLAMM_SQL]]]     default: target/package, and new builds with the profile dist
#
# makes klamm-VERSION-MACHINE.tar.gz and, where there is dpkg-dev, klamm_VERSION_ARCHITECTURE.deb.
set -euo pipefail
cd "$(dirname "$0")/.."

output=${1:-target/package}
klamm=${2:-${CARGO_TARGET_DIR:-target}/dist/klamm}
[ -n "${2:-}" ] || cargo build --profile dist --bin klamm
klamm_sql=${3:-${CARGO_TARGET_DIR:-target}/dist/klamm-sql}
# Built separately, or the broker's dependencies would get the features that DataFusion turns on.
[ -n "${3:-}" ] || cargo build --profile dist --package klamm-sql
version=$("$klamm" --version | cut -d ' ' -f 2)
name=klamm-$version-$(uname -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$output"

# The files as they are installed.
root=$work/root
install -D "$klamm" "$root/usr/bin/klamm"
install -D "$klamm_sql" "$root/usr/bin/klamm-sql"
install -D -m 644 -t "$root/usr/lib/systemd/system" packaging/*.service
install -D -m 644 /dev/null "$root/usr/share/bash-completion/completions/klamm"
install -D -m 644 /dev/null "$root/usr/share/zsh/vendor-completions/_klamm"
install -D -m 644 /dev/null "$root/usr/share/fish/vendor_completions.d/klamm.fish"
"$klamm" completions bash >"$root/usr/share/bash-completion/completions/klamm"
"$klamm" completions zsh >"$root/usr/share/zsh/vendor-completions/_klamm"
"$klamm" completions fish >"$root/usr/share/fish/vendor_completions.d/klamm.fish"
"$klamm" man "$root/usr/share/man/man1"
gzip -9n "$root"/usr/share/man/man1/*
install -D -m 644 -t "$root/usr/share/doc/klamm" README.md LICENSE packaging/grafana.json
cp -r docs "$root/usr/share/doc/klamm"
install -D -m 644 /dev/null "$root/etc/klamm/klamm.toml"
sed 's|^data_dir = "./data"$|data_dir = "/var/lib/klamm"|' config/klamm.toml >"$root/etc/klamm/klamm.toml"
grep -q '^data_dir = "/var/lib/klamm"$' "$root/etc/klamm/klamm.toml"

# The archive can be unpacked anywhere: its config uses a relative data directory.
mkdir "$work/$name"
cp -r "$root"/usr/bin/* "$root/usr/share/man" packaging/*.service LICENSE README.md config docs packaging/grafana.json "$work/$name"
mkdir "$work/$name/completions"
find "$root/usr/share" -path '*completions*' -type f -exec cp -t "$work/$name/completions" {} +
mv "$work/$name/completions/klamm" "$work/$name/completions/klamm.bash"
tar -C "$work" --owner=0 --group=0 -czf "$output/$name.tar.gz" "$name"
echo "$output/$name.tar.gz"

if ! command -v dpkg-shlibdeps >/dev/null; then
    echo 'no .deb: there is no dpkg-shlibdeps, which is in the package dpkg-dev'
    exit
fi
architecture=$(dpkg --print-architecture)
install -d "$root/DEBIAN"
# The packages of the libraries that the binaries link, with their versions. The tool needs a debian/control.
install -D -m 644 /dev/null "$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root"/usr/bin/*)
install -m 755 packaging/postinst packaging/prerm "$root/DEBIAN"
echo /etc/klamm/klamm.toml >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/control" <<END
Package: klamm
Version: $version
Architecture: $architecture
Maintainer: The Klamm developers <klamm@localhost>
Depends: ${libraries#shlibs:Depends=}, adduser, procps, tzdata
Recommends: ca-certificates
Section: database
Priority: optional
Installed-Size: $(du -sk "$root" | cut -f 1)
Description: A distributed log broker for Kafka's clients
 One binary does Apache Kafka's job. Topics are partitioned and replicated,
 and unmodified Kafka clients connect to it. A second one runs SQL on topics.
END
dpkg-deb --root-owner-group -Zgzip --build "$root" "$output/klamm_${version}_$architecture.deb"
