#!/usr/bin/env bash
# Runs Judge.java: it reads pairs of schemas from stdin, and writes Apicurio Registry's verdicts.
set -euo pipefail
cd "$(dirname "$0")"

home=$(./install.sh)
exec java -XX:TieredStopAtLevel=1 -cp "$home/lib/*" Judge.java
