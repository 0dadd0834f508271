#!/usr/bin/env bash
# Installs the Python wheel outside the checkout, and tests it with pytest-xdist.
#
#   tests/python/run.sh [WHEEL]     by default, it builds one without optimisation
set -euo pipefail
wheel=${1:+$(realpath "$1")}
cd "$(dirname "$0")/../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

packages=$(python3 -VV | cached wheel-tests - tests/python/requirements.txt)
fill_once "$packages" install_pip tests/python/requirements.txt
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ -z "$wheel" ]; then
    (cd src/python && "$packages/bin/maturin" build --profile dev --compatibility linux --compression-method stored --out "$work")
    wheel=$(echo "$work"/klamm-*.whl)
fi

python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check --no-index "$wheel"
cp tests/python/test_*.py examples/python/tests/test_*.py "$work"
cd "$work"
env -u KLAMM PYTHONPATH="$(echo "$packages"/lib/*/site-packages)" venv/bin/python -m pytest -p pytester --numprocesses 2
