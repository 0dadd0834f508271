#!/usr/bin/env bash
# run.sh MAIN.java [ARGUMENT…]: compiles the sources in its folder and in this one, once, and runs it in UTC and US
# English. The class path has Kafka with Connect, and the dependencies of a pom.xml in its folder.
# A file .java-version there names an older JDK, which is installed from conda-forge.
set -euo pipefail
folder=$(cd "$(dirname "$1")" && pwd)
main=$(basename "$1" .java)
shift
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/apache.sh
. tests/kafka/apache.sh

copy_jars() {
    mvn -q -B -f "$folder/pom.xml" dependency:copy-dependencies -DoutputDirectory="$1"
}

compile() {
    # Some jars name others that aren't there.
    javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -encoding UTF-8 -proc:none -Xlint:all,-path -Werror \
        -cp "$class_path" -d "$1" "${sources[@]}"
}

install_jdk() {
    install_conda "$1" "openjdk=$(<"$folder/.java-version")"
}

bring_kafka </dev/null
class_path="$kafka_lib/*"
if [ -e "$folder/pom.xml" ]; then
    jars=$(cached jars "$folder/pom.xml")
    fill_once "$jars" copy_jars </dev/null
    class_path+=":$jars/*"
fi
if [ -e "$folder/.java-version" ]; then
    jdk=$(cached jdk "$folder/.java-version")
    fill_once "$jdk" install_jdk </dev/null
    PATH=$jdk/env/bin:$PATH
fi
sources=("$folder"/*.java tests/connect/java/*.java)
classes=$(cached classes "${sources[@]}" tests/kafka/pom.xml)
fill_once "$classes" compile </dev/null
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.timezone=UTC -Duser.language=en -Duser.country=US \
    -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$classes:$class_path" "$main" "$@"
