#!/usr/bin/env bash
# peer.sh REGISTRY_URL [TOPIC]: runs peer.py with Confluent's client for Python, which it installs once.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

fill_once "$python_dir" install_python </dev/null
exec "$python" tests/connect/converters/peer.py "$@"
