#!/usr/bin/env bash
# Prints the path of a Python with Superset, and installs both if they aren't in the cache.
# Superset needs older versions of Python, pandas and SQLAlchemy than the tools in ../tools.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

here=tests/sql/superset

install_superset() {
    install_conda "$1" "python=$(<$here/.python-version)" pip &&
        "$1/env/bin/pip" install --disable-pip-version-check --no-compile --no-deps -r $here/requirements.txt
}

directory=$(cached superset $here/.python-version $here/requirements.txt)
fill_once "$directory" install_superset
echo "$directory/env/bin/python"
