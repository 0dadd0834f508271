#!/usr/bin/env bash
# run.sh python|java PORT: runs the checks of these drivers, and installs them if they aren't in the cache.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

here=tests/sql/clients

install_packages() {
    python3 -m venv "$1" && "$1/bin/pip" install --disable-pip-version-check --no-compile -r $here/requirements.txt
}

install_jars() {
    mvn -q -B -f $here/pom.xml dependency:copy-dependencies -DoutputDirectory="$1" &&
        javac -Xlint:all -Werror -d "$1" $here/Jdbc.java
}

if [ "$1" = python ]; then
    directory=$(python3 -VV | cached sql-clients - $here/requirements.txt)
    fill_once "$directory" install_packages
    exec timeout 600 "$directory/bin/python" $here/drivers.py "$2"
fi
directory=$(cached jdbc $here/pom.xml $here/Jdbc.java)
fill_once "$directory" install_jars
exec timeout 600 java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.timezone=Asia/Kolkata -cp "$directory:$directory/*" Jdbc "$2"
