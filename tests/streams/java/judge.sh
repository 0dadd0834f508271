#!/usr/bin/env bash
# Runs Judge.java: it reads topologies and records from stdin, and writes what Kafka Streams makes of them.
set -euo pipefail
cd "$(dirname "$0")/../../.."

here=tests/streams/java
version=$(sed -n 's|.*<kafka.version>\(.*\)</kafka.version>.*|\1|p' $here/pom.xml)
lib=${CARGO_TARGET_DIR:-target}/kafka-streams-test-utils-$version
if [ ! -e "$lib/.complete" ]; then
    rm -rf "$lib"
    mkdir -p "$lib"
    mvn -q -B -f $here/pom.xml dependency:copy-dependencies -DoutputDirectory="$(cd "$lib" && pwd)" >&2
    touch "$lib/.complete"
fi

# The test driver syncs its stores after each record, which is slow on a disk.
scratch=$(mktemp -d /dev/shm/klamm.XXXXXX 2>/dev/null || mktemp -d)
trap 'rm -rf "$scratch"' EXIT
javac -J-XX:TieredStopAtLevel=1 -Xlint:all -Werror -cp "$lib/*" -d "$scratch" $here/*.java
java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$lib/*:$scratch" Judge "$scratch/state"
