#!/usr/bin/env bash
# Measures the console on one node, and prints a table in Markdown. It needs Python, Chromium and kcat.
#
#   benches/console/run.sh [page] [search] [tabs] [throughput] [lists]     these stages, or all
#
#   KLAMM_BINARY    Klamm's binary, instead of a new release build
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

! lacks python3 chromium kcat >&2 || exit 1
packages=$(python3 -VV | cached console-bench - benches/console/requirements.txt)
fill_once "$packages" install_pip benches/console/requirements.txt
[ -n "${KLAMM_BINARY:-}" ] || cargo build --release --bin klamm
export KLAMM_BINARY=${KLAMM_BINARY:-${CARGO_TARGET_DIR:-target}/release/klamm}
exec "$packages/bin/python" -B benches/console/main.py "$@"
