#!/usr/bin/env bash
# Tests the console in headless Chromium, against real nodes, and the manual's site. It needs Node.js 26.
#
#   tests/console/run.sh [PATTERN]             the tests whose names match, or all
#   KLAMM_BINARY=FILE tests/console/run.sh     … with this binary, which needs the feature chaos, instead of a new build
#   tests/console/run.sh lint                  lints the page and the tests, and checks the page's types against docs/reference/openapi.json
#   tests/console/run.sh install               only installs the tools: Chromium from Debian needs root
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

install_chromium() {
    command -v chromium >/dev/null && return
    if [ "$EUID" != 0 ]; then
        echo "can't test the console: install Chromium, as with apt-get install chromium" >&2
        exit 1
    fi
    flock "$cache/apt.lock" sh -c 'apt-get -qq update && apt-get -qq install --yes --no-install-recommends chromium' >/dev/null
}

packages=$(cached console tests/console/package{,-lock}.json)
fill_once "$packages" install_npm tests/console
# Node.js looks for packages above a file, so the files are copied below them.
work=$(mktemp -d -p "$packages")
trap 'rm -rf "$work"' EXIT
cp -r tests/console/*.{js,json} src/tools/console/ui packaging/site/site.js docs/reference/openapi.json "$work"
PATH=$packages/node_modules/.bin:$PATH

case ${1:-} in
install) install_chromium ;;
lint)
    cd "$work"
    openapi-typescript openapi.json --default-non-nullable=false --output ui/openapi.d.ts >/dev/null
    eslint .
    tsc
    ;;
*)
    install_chromium
    [ -n "${KLAMM_BINARY:-}" ] || cargo build --features chaos --bin klamm
    KLAMM_BINARY=$(realpath "${KLAMM_BINARY:-${CARGO_TARGET_DIR:-target}/debug/klamm}")
    export KLAMM_BINARY
    packaging/site/build.py "$work/site" >/dev/null
    .ci/tool lychee --offline --include-fragments --no-progress "$work/site"
    cd "$work"
    node --test --test-reporter spec --test-concurrency 2 --test-name-pattern "${1:-.}" ./*.test.js
    ;;
esac
