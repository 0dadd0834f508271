#!/usr/bin/env bash
# Runs PostgreSQL for tests: the programs in $KLAMM_POSTGRESQL_BIN, or Debian's, which are unpacked if the machine lacks
# them. The user is postgres, with the password secret.
#
#   postgresql.sh install               only installs it
#   postgresql.sh init DIRECTORY        makes a data directory of this empty one
#   postgresql.sh run DIRECTORY PORT    becomes the server, on loopback
#   postgresql.sh psql PORT ARGUMENT…   runs psql; pgbench in its place runs that
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

# The server refuses to run as root, and root's home may be closed to others.
unprivileged=()
if [ "$EUID" = 0 ]; then
    cache=/var/cache/klamm
    unprivileged=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
fi
umask 022
unpacked=$(cached postgresql /etc/os-release)

# program NAME: its path. The newest version wins.
program() {
    local path
    if [ -n "${KLAMM_POSTGRESQL_BIN:-}" ]; then
        path=$KLAMM_POSTGRESQL_BIN/$1
    else
        path=$({ compgen -G "$unpacked/usr/lib/postgresql/*/bin/$1" || compgen -G "/usr/lib/postgresql/*/bin/$1"; } | sort -V | tail -n 1)
    fi
    [ -x "$path" ] && echo "$path"
}

# hand_over DIRECTORY: to the user who runs the server.
hand_over() {
    [ "$EUID" != 0 ] || chown -R nobody "$1"
    chmod 700 "$1"
}

# make_template DIRECTORY: a data directory, which is quicker to copy than to make.
make_template() {
    # The password with one round of hashing. In a debug build the usual 4,096 can outlast a login's timeout.
    local verifier="SCRAM-SHA-256\$1:a2xhbW0tdGVzdHMh\$+EoopBovcUTmyha6mxwlmPVofyAx9fjW2+g98enKAak=:ySBcXMLzD7lM5doMBQYrBrxLwP5rTogkC9H+/nwBg/U="
    cd "$1" && mkdir data && echo "$verifier" >password && hand_over data || return
    "${unprivileged[@]}" "$(program initdb)" data --username postgres --pwfile password --auth scram-sha-256 \
        --encoding UTF8 --locale C --wal-segsize 1 --no-sync || return
    cat >>data/postgresql.conf <<SETTINGS
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
wal_level = logical
fsync = off
jit = off
shared_buffers = 32MB
max_wal_size = 256MB
dynamic_shared_memory_type = mmap
SETTINGS
}

if [ -d "$unpacked" ] || ! program postgres >/dev/null; then
    fill_once "$unpacked" unpack_debian postgresql
    LD_LIBRARY_PATH=$(printf '%s:' "$unpacked"/{,usr/}lib/*-linux-*)
    export LD_LIBRARY_PATH=${LD_LIBRARY_PATH%:}
fi
export LC_ALL=C

case ${1:-} in
install | init)
    template=$(cached postgresql-template tests/connect/servers/postgresql.sh <("$(program postgres)" --version))
    fill_once "$template" make_template
    if [ "$1" = init ]; then
        cp -R "$template/data/." "$2"
        hand_over "$2"
    fi
    ;;
run)
    hand_over "$2"
    cd "$2"
    exec "${unprivileged[@]}" "$(program postgres)" -D . -p "$3"
    ;;
psql)
    PGPASSWORD=secret PGCLIENTENCODING=UTF8 exec "$(program psql)" --host 127.0.0.1 --port "$2" --username postgres \
        --no-psqlrc --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 "${@:3}"
    ;;
pgbench)
    PGPASSWORD=secret exec "$(program pgbench)" --host 127.0.0.1 --port "$2" --username postgres "${@:3}"
    ;;
*)
    sed -n '2,8s/^# \?//p' tests/connect/servers/postgresql.sh >&2
    exit 2
    ;;
esac
