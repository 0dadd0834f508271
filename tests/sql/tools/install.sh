#!/usr/bin/env bash
# Prints the path of a Python with the analysts' tools, and installs them if they aren't in the cache.
# The Python is that of .python-version, since connectorx has no build for a later one.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

here=tests/sql/tools

install_tools() {
    install_conda "$1" "python=$(<$here/.python-version)" pip &&
        "$1/env/bin/pip" install --disable-pip-version-check --no-compile -r $here/requirements.txt
}

directory=$(cached sql-tools $here/.python-version $here/requirements.txt)
fill_once "$directory" install_tools
echo "$directory/env/bin/python"
