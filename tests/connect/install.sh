#!/usr/bin/env bash
# Downloads the servers that the ignored tests of connectors run against, into the cache. Each test would do that at
# its first use; this takes it out of the tests' time. With the argument "check" it only says what the machine lacks.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

if reason=$(python_lacks || lacks micromamba apt-get dpkg logger); then
    echo "$reason"
    exit 1
fi
[ "${1:-}" != check ] || exit 0

# A new machine has no package lists. Only root can update them.
if debian_lacks postgresql >/dev/null && [ "$EUID" = 0 ]; then
    apt-get -qq update
fi
for server in postgresql rsyslog minio; do
    "tests/connect/servers/$server.sh" install
done
