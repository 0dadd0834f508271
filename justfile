# The commands of everyday work. `just` alone lists them.

default:
    @just --list

# The gate: format, lints, and the quick tests of every part
check:
    .ci/run

# The checks that take longer, all or by subject; `just full --help` lists the subjects
full *SUBJECTS:
    .ci/full {{SUBJECTS}}

# Format, links, and the lints and unit tests of the crates that have changed since COMMIT
quick COMMIT='HEAD':
    .ci/quick {{quote(COMMIT)}}

# Whether the stable libraries still offer everything that they did in the last release
semver:
    .ci/semver

# Known vulnerabilities of the dependencies; needs the network
advisories:
    .ci/tool cargo-deny --workspace check advisories

# Pins the dependencies of the Python packages in each requirements.in, in the requirements.txt beside it; needs uv
lock-python *ARGS:
    for file in $(git ls-files '*/requirements.in'); do \
        python=$(cat "${file%/*}/.python-version" 2>/dev/null || echo 3.15); \
        uv pip compile --quiet --universal --python-version "$python" --no-annotate --custom-compile-command 'just lock-python' \
            {{ARGS}} "$file" --output-file "${file%.in}.txt" || exit; \
    done

# The manual as a site with a search, in target/site
docs:
    packaging/site/build.py

# The tests
test:
    cargo test

# The figures of docs/reference/performance.md: start `cargo run --release -- server` first, on an empty data directory
bench *ARGS:
    cargo run --release -- perf machine
    cargo run --release -- perf connections --idle 1000 {{ARGS}}
    cargo run --release -- perf connections --long-poll 1000 {{ARGS}}
    cargo run --release -- perf produce --partitions 6 --topic b100 --records 20000000 --with-machine {{ARGS}}
    cargo run --release -- perf produce --partitions 6 --topic b1k --records 2000000 --record-size 1024 --with-machine {{ARGS}}
    cargo run --release -- perf consume --partitions 6 --topic b100 --rounds 3 {{ARGS}}
    cargo run --release -- perf consume --partitions 6 --topic b1k --rounds 3 {{ARGS}}
    cargo run --release -- perf latency --topic lat --records 1000000 --in-flight 256 --with-machine {{ARGS}}
    cargo run --release -- perf latency --topic spread --partitions 1000 --records 50000 --rate 5000 --with-machine {{ARGS}}
    cargo run --release -- perf latency --topic lat --records 2000 --acks 1 {{ARGS}}
    cargo run --release -- perf latency --topic lat --records 2000 --with-machine {{ARGS}}

# Apache Kafka and this broker under the same load, as a table; KLAMM_COMPARE_SCALE=0.1 for a short run
compare-kafka:
    benches/write-section.sh docs/reference/performance.md one-node \
        benches/write-section.sh docs/reference/performance.md machine \
        benches/write-section.sh docs/reference/performance.md latency benches/compare-kafka.sh
    [ "${KLAMM_UPDATE_DOCS:-0}" != 1 ] || benches/chart.py

# The same with three nodes each
compare-kafka-cluster:
    KLAMM_COMPARE_NODES=3 benches/write-section.sh docs/reference/performance.md three-nodes benches/compare-kafka.sh

# The instructions that small requests cost, as a table; needs Valgrind, and leaves its profiles in target/instructions
instructions:
    cargo build --release --bin klamm
    benches/instructions/main.py target/release/klamm target/instructions

# Transactions on three nodes beside Kafka's, as a table; KLAMM_COMPARE_SCALE=0.3 for a shorter run
compare-transactions:
    benches/compare-transactions.sh

# Share groups beside Kafka's, as a table; KLAMM_COMPARE_SCALE=0.3 for a shorter run
compare-queues *STAGES:
    benches/queues/run.sh {{STAGES}}

# 100,000 partitions beside as many as Kafka manages, and a fourth node that joins, as a table
compare-partitions *STAGES:
    benches/compare-partitions.sh {{STAGES}}

# An hour of a simulated cluster, as tables
simulate-cluster NODES='1000' PARTITIONS='100000':
    cargo run --release --package klamm-scale -- {{NODES}} {{PARTITIONS}}

# Connectors beside the same ones in Kafka Connect, as a table; KLAMM_COMPARE_SCALE=0.3 for a shorter run
compare-connect:
    benches/compare-connect.sh

# What an exact copy of PostgreSQL's tables costs, and klamm connect verify; KLAMM_ROWS=100000 for a shorter run
postgres-copy:
    benches/postgres-copy.sh

# klamm-streams beside Kafka Streams, as a table; KLAMM_COMPARE_SCALE=0.3 for a shorter run
compare-streams:
    benches/compare-streams.sh

# Look-ups by key in a continuous table, beside PostgreSQL
look-ups:
    benches/write-section.sh docs/reference/performance.md look-ups benches/look-ups.sh

# Uploads, cold reads, a new replica and a restore, with a store that is 30 ms away
tiering:
    benches/tiering/run.sh

# klamm sql beside DuckDB, as a table; KLAMM_COMPARE_SCALE=0.1 for a short run
compare-sql:
    benches/write-section.sh docs/reference/performance.md sql benches/compare-sql.sh

# Nexmark's queries, once and continuously, checked against DuckDB, as a table
nexmark *QUERIES:
    benches/nexmark/run.sh {{QUERIES}}
# klamm mirror beside MirrorMaker 2, as a table
compare-mirror:
    benches/compare-mirror.sh

# What TLS costs the broker, beside Kafka, as a table
compare-tls:
    benches/compare-tls.sh

# What connections that never log in cost the broker, as a table
bench-unauthenticated:
    benches/strangers.py

[private]
alias bench-strangers := bench-unauthenticated

# A broker with one arbiter beside one with two, as a table
bench-arbiters:
    benches/arbiters.sh

# The console's pages, lists and searches, and what it costs a node, as a table
bench-console *STAGES:
    benches/console/run.sh {{STAGES}}

# How closely the broker keeps quotas, as a table
bench-quotas:
    benches/quotas.sh

# Two binaries of Klamm under the same short loads in turns, as a table
compare-builds EARLIER LATER:
    benches/compare-builds.py {{EARLIER}} {{LATER}}

# The Schema Registry beside Apicurio's, /metrics and schema validation, as tables; KLAMM_COMPARE_SCALE=0.1 for a short run
compare-registry *JOBS:
    benches/registry/main.py {{JOBS}}

# How long writers wait when a node goes
failover ROUNDS='20':
    cargo bench --bench failover -- {{ROUNDS}}

# How long three nodes take to be whole again: a wiped node, thousands of partitions
recovery *ARGS:
    cargo bench --bench recovery -- {{ARGS}}

# How long three killed nodes take to serve again, for each binary
bench-restart +BINARIES:
    benches/restart.sh {{BINARIES}}

# What scrubbing costs a producer
bench-scrub:
    benches/scrub.sh

# Consumer groups: rebalances, failover of the coordinator, commits, loading
groups *ARGS:
    cargo bench --bench groups -- {{ARGS}}

# Compaction: a log alone, and a broker to which somebody writes meanwhile
compaction *ARGS:
    cargo bench --bench compaction -- {{ARGS}}

# The tests that break actors by name
chaos-actors:
    cargo test --test broker chaos
    cargo test --package klamm-actors --features chaos

# Unoptimised nodes spend most of a long run on catching up, so few faults happen
_chaos-binary:
    cargo build --release --bin klamm --features chaos --target-dir target/chaos

chaos_binary := quote(justfile_directory() / 'target/chaos/release/klamm')

# Three real nodes, and at times a fourth, under all kinds of faults for MINUTES, then faults while clusters grow; a seed repeats them. BUCKET=0: no tiering or backups
chaos MINUTES='60' SEED='1' BUCKET='1': _chaos-binary
    KLAMM_BINARY={{chaos_binary}} KLAMM_CHAOS_BUCKET={{BUCKET}} KLAMM_CHAOS_POSTGRESQL=1 KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test chaos -- --nocapture
    KLAMM_ROUNDS={{MINUTES}} KLAMM_SEED={{SEED}} cargo test --test cluster growth_completes -- --nocapture

# Three real nodes with one damaged, restored or empty disk after the other, for MINUTES; a seed repeats the faults
chaos-disks MINUTES='60' SEED='1': _chaos-binary
    KLAMM_BINARY={{chaos_binary}} KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test chaos one_bad_disk -- --ignored --nocapture

# Operators' mistakes, lost disks and restores under load, for MINUTES; a seed repeats the actions
chaos-restores MINUTES='60' SEED='1': _chaos-binary
    KLAMM_BINARY={{chaos_binary}} KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test tier disaster -- --nocapture

# Random changes and migrations flow from PostgreSQL into four copies, for MINUTES; a seed repeats the statements
chaos-migrations MINUTES='60' SEED='100':
    cargo build --package klamm-sql
    KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test connect new_migrations -- --ignored --nocapture

# Workers and redrives on three nodes with signals, kills and short retention, for MINUTES; a seed repeats the actions
chaos-queues MINUTES='60' SEED='1': _chaos-binary
    KLAMM_BINARY={{chaos_binary}} KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test queues accounting:: -- --ignored --nocapture

# A stream application on three nodes while instances and nodes fail, for MINUTES; a seed repeats the faults
chaos-streams MINUTES='60' SEED='1':
    KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test streams chaos:: -- --nocapture

# Continuous queries on three nodes while workers and nodes fail, for MINUTES; a seed repeats the faults
chaos-sql MINUTES='60' SEED='1':
    cargo build --package klamm-sql
    KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test sql chaos:: -- --ignored --nocapture

# Random expressions and queries beside PostgreSQL, for MINUTES; a seed repeats them
search-sql MINUTES='60' SEED='1':
    cargo build --package klamm-sql
    KLAMM_CHAOS_SECONDS=$(({{MINUTES}} * 60)) KLAMM_SEED={{SEED}} cargo test --test sql a_long_search -- --ignored --nocapture

# A .tar.gz and a .deb with the binaries, the config, systemd units and shell completions, in target/package
package:
    packaging/build.sh

# Archives, .debs and wheels for x86-64 and ARM64 that run on any Linux with glibc 2.28, in target/release-files
release *ARGS:
    packaging/release.sh {{ARGS}}

# The Dockerfile, the Compose files and the Helm chart, with real nodes in namespaces; needs root and micromamba
containers *ARGS:
    tests/containers/run.sh {{ARGS}}

# The console in headless Chromium, against real nodes; needs Node.js, and root if Chromium isn't installed
console *ARGS:
    tests/console/run.sh {{ARGS}}

# The README's first command, and the archive and the .deb outside the checkout
smoke:
    .ci/smoke

# Apache Kafka's own tools and kcat against a broker; KLAMM_UPDATE_DOCS=1 writes their table
kafka-tools:
    tests/kafka/tools.sh

# Kafka Streams with exactly_once_v2 on three nodes; --faults kills instances and nodes meanwhile
example-streams *ARGS:
    examples/streams/run {{ARGS}}

# A running Kafka is mirrored while its clients switch to Klamm; --faults kills processes meanwhile
example-mirror *ARGS:
    examples/mirror/run {{ARGS}}

# Kafka Connect with an exactly-once source on three nodes; --faults kills the worker and nodes meanwhile
example-connect *ARGS:
    examples/connect/run {{ARGS}}

# This machine's logs go into a topic, through files and syslog
example-logs *ARGS:
    examples/logs/run {{ARGS}}

# One table of PostgreSQL follows another; --faults kills Klamm and PostgreSQL meanwhile
example-postgres *ARGS:
    examples/postgres/run {{ARGS}}

# A copy of PostgreSQL's tables stays equal through ten migrations, and klamm connect verify repairs a row
example-migrations:
    examples/migrations/run

# A fraud detector in Rust flags cards with bursts of payments
example-fraud:
    examples/fraud/run

# SQL counts the errors in servers' logs, also continuously while its worker is killed
example-errors:
    examples/errors/run

# Two services exchange orders and payments exactly once while they are killed
example-shop:
    examples/shop/run

# Three nodes whose disks are damaged in three places repair each other.
example-repair:
    examples/repair/run

# Random pairs of Avro schemas, judged by Apache Avro for Java too
avro-java:
    cargo test -p klamm-schema avro::tests::java -- --ignored --nocapture

# JSON schemas as Java's libraries write and check them
json-java:
    cargo test -p klamm-schema json::tests::java -- --ignored --nocapture

# Random pairs of schemas of each format, judged by Apicurio Registry too; fails on a disagreement that isn't explained
apicurio-verdicts:
    cargo test -p klamm-schema tests::apicurio -- --ignored --nocapture --test-threads 1

# kill -9 under load at random moments, ROUNDS times; a seed repeats a run
chaos-kill ROUNDS='20' SEED='1':
    KLAMM_ROUNDS={{ROUNDS}} KLAMM_SEED={{SEED}} cargo test --test broker crash -- --nocapture

# Three real nodes, with ROUNDS kills in a row while clients write; a seed repeats a run
chaos-cluster ROUNDS='20' SEED='1':
    KLAMM_ROUNDS={{ROUNDS}} KLAMM_SEED={{SEED}} cargo test --test cluster -- --nocapture --test-threads 1

# The simulator of replication, for SEEDS seeds
sim SEEDS='100000':
    KLAMM_SEEDS={{SEEDS}} cargo test --release --test sim -- --nocapture --skip transactions:: --skip tiering:: --skip archiving::

# The simulator of transactions, for SEEDS seeds
sim-transactions SEEDS='50000':
    KLAMM_SEEDS={{SEEDS}} cargo test --release --test sim -- --nocapture transactions::

# The simulators of tiered storage and backups, for SEEDS seeds
sim-tiering SEEDS='20000':
    KLAMM_SEEDS={{SEEDS}} cargo test --release --test sim -- --nocapture tiering:: archiving::

# Power loss at random steps of the log, on a simulated file system, for SEEDS seeds
power-loss SEEDS='20000':
    KLAMM_SEEDS={{SEEDS}} cargo test --release --package klamm-storage --lib -- power_loss compaction::tests::random --nocapture

# Random bytes for the decoders of requests; needs cargo-fuzz and a nightly toolchain
fuzz SECONDS='60':
    cargo +nightly fuzz run request -- -max_total_time={{SECONDS}}
