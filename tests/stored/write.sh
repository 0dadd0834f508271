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
export KLAMM_FIXTURE_VERSION=$1 KLAMM_FIXTURE_BINARY
unset KLAMM_SQL
if [ $# = 3 ]; then
    KLAMM_SQL=$(realpath -e "$3")
    export KLAMM_SQL
fi
cd "$(dirname "$0")/../.."
cargo test --test stored -- --exact writer::a_fixture_is_written_and_opens
