#!/usr/bin/env bash
# Unpacks Apicurio Registry into the target directory, unless it is there, and prints its folder.
# The folder has the server as runner.jar and its libraries in lib/.
set -euo pipefail
cd "$(dirname "$0")/../../.."

version=2.3.1.Final
home=${CARGO_TARGET_DIR:-target}/apicurio-$version
mkdir -p "$home"
cd "$home"
if [ ! -e runner.jar ]; then
    mvn -q -B dependency:copy -Dartifact="io.apicurio:apicurio-registry-app:$version:tar.gz:all" \
        -DoutputDirectory="$PWD" >&2
    tar -xzf "apicurio-registry-app-$version-all.tar.gz"
    rm "apicurio-registry-app-$version-all.tar.gz"
    mv "apicurio-registry-app-$version-runner.jar" runner.jar
fi
pwd
