#!/usr/bin/env bash
# Lets a release write its fixture, tests/stored/fixtures/VERSION.tar.gz. It needs faketime.
#
#   tests/stored/write.sh VERSION KLAMM [KLAMM_SQL]
#
# KLAMM and KLAMM_SQL are the binaries of that release. Without the second, the fixture has no continuous queries.
set -euo pipefail
if [ $# -lt 2 ] || [ $# -gt 3 ]; then
    echo "usage: $0 VERSION KLAMM [KLAMM_SQL]" >&2
    exit 2
fi

KLAMM_FIXTURE_BINARY=$(realpath -e "$2")
# 0.2.0 calls itself 0.1.0.
version=$("$KLAMM_FIXTURE_BINARY" --version)
if [ "$version" != "klamm ${1/0.2.0/0.1.0}" ]; then
    echo "$2 isn't release $1, but $version" >&2
    exit 1
fi
export KLAMM_FIXTURE_VERSION=$1 KLAMM_FIXTURE_BINARY
unset KLAMM_SQL
if [ $# = 3 ]; then
    KLAMM_SQL=$(realpath -e "$3")
    export KLAMM_SQL
fi
cd "$(dirname "$0")/../.."
if [ -e "tests/stored/fixtures/$1.tar.gz" ]; then
    echo "release $1 has a fixture. To write it again, first remove tests/stored/fixtures/$1.tar.gz" >&2
    exit 1
fi
cargo test --test stored -- --exact writer::a_fixture_is_written_and_opens
