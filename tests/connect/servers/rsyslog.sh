#!/usr/bin/env bash
# Runs Debian's rsyslog for tests, with its driver for TLS. It is unpacked into the cache, so no system service starts.
#
#   rsyslog.sh install       only unpacks it
#   rsyslog.sh run CONFIG    becomes rsyslogd, with only this config
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

# unpack DIRECTORY: both packages even if the machine has them, since the modules must be in one directory.
unpack() {
    unpack_debian rsyslog-openssl "$1" && cd "$1" && apt-get download rsyslog rsyslog-openssl || return
    for file in *.deb; do
        dpkg -x "$file" . && rm "$file" || return
    done
}

unpacked=$(cached rsyslog /etc/os-release)
fill_once "$unpacked" unpack

case ${1:-} in
install) ;;
run)
    libraries=$(printf '%s:' "$unpacked"/{,usr/}lib/*-linux-*)
    LD_LIBRARY_PATH=${libraries%:} exec "$unpacked/usr/sbin/rsyslogd" -n -iNONE -f "$2" -M "$unpacked"/usr/lib/*/rsyslog
    ;;
*)
    sed -n '2,5s/^# \?//p' tests/connect/servers/rsyslog.sh >&2
    exit 2
    ;;
esac
