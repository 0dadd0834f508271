#!/usr/bin/env bash
# Prints the path of a Python with the packages of requirements.txt, and installs them if they aren't in the cache.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

requirements=tests/sql/oracle/requirements.txt

install_driver() {
    python3 -m venv "$1" && "$1/bin/pip" install --disable-pip-version-check --no-deps -r $requirements
}

directory=$(python3 -VV | cached sql-oracle - $requirements)
fill_once "$directory" install_driver
echo "$directory/bin/python"
