#!/usr/bin/env bash
# Runs Debezium.java, which describes its input and output. With the argument "install" it only downloads and compiles.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

here=tests/connect/debezium
lib=$(cached debezium $here/pom.xml)
classes=$(cached debezium-classes $here/pom.xml $here/Debezium.java)

download() {
    mvn -q -B -f $here/pom.xml dependency:copy-dependencies -DoutputDirectory="$1"
}

fill_once "$lib" download
# The manifests of some jars name files that don't exist.
fill_once "$classes" javac -Xlint:all,-path -Werror -proc:none -cp "$lib/*" $here/Debezium.java -d
[ "${1:-}" != install ] || exit 0
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.timezone=UTC -cp "$classes:$lib/*" Debezium
