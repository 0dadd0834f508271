#!/bin/sh
# Adds to the container image what the health checks of Compose files for Kafka call: Debian's BusyBox as the shell,
# Debian's netcat, since BusyBox's nc lacks -z, and kafka-health-check.sh under the names of Kafka's scripts.
#
#   packaging/container-shell.sh ROOT    on the release of Debian that the image is based on
set -eu
root=$(realpath "$1")
check=$(realpath "$(dirname "$0")/kafka-health-check.sh")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"

apt-get update
apt-get download busybox netcat-traditional
for package in busybox netcat-traditional; do
    dpkg-deb --extract "$package"_*.deb .
    install -D -m 644 -t "$root/usr/share/doc/$package" "usr/share/doc/$package/copyright"
    # shellcheck disable=SC2016
    dpkg-deb --show --showformat 'Unchanged from Debian. Its source: https://snapshot.debian.org/package/${source:Package}/${source:Version}/\n' \
        "$package"_*.deb >"$root/usr/share/doc/$package/SOURCE"
done
install -m 644 -t "$root/usr/share/doc/busybox" /usr/share/common-licenses/GPL-2

install -D "$(find . -type f -path '*/bin/busybox')" "$root/bin/busybox"
install "$(find . -type f -path '*/bin/nc.traditional')" "$root/bin/nc"
for applet in sh '[' awk basename cat cut echo false grep head hostname ls netstat printf ps sed sleep tail test timeout tr true wc; do
    ln -s busybox "$root/bin/$applet"
done

install -D "$check" "$root/usr/local/lib/klamm/kafka-health-check.sh"
mkdir -p "$root/usr/bin" "$root/opt/kafka/bin" "$root/opt/bitnami/kafka/bin"
for tool in kafka-topics kafka-broker-api-versions kafka-cluster; do
    for name in "usr/bin/$tool" "usr/bin/$tool.sh" "opt/kafka/bin/$tool.sh" "opt/bitnami/kafka/bin/$tool.sh"; do
        ln -s /usr/local/lib/klamm/kafka-health-check.sh "$root/$name"
    done
done
