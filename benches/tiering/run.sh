#!/usr/bin/env bash
# Measures tiered storage and restores against a store that answers each request 30 ms late. It prints a table in Markdown.
#
# The store keeps about 10 GiB in memory, so that it doesn't share the brokers' disk; KLAMM_COMPARE_SCALE=0.1 for less.
# KLAMM_BINARY names a build instead of a new one, and KLAMM_COMPARE_DIR the directory for the brokers' data.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=benches/side-by-side.sh
. benches/side-by-side.sh

prepare_klamm
unset KLAMM_CLIENT_PROFILE
python3 -B benches/tiering/measure.py "$klamm" "$work" "$scale"
