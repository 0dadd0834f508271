"""What a scrape of /metrics costs a node with many partitions."""

import time

import report
import servers

TOPICS = 30
PARTITIONS_PER_TOPIC = 100
SCRAPES = 100
SCRAPE_INTERVAL_SECONDS = 15


def wait_for_partitions(connection, count):
    deadline = time.monotonic() + servers.START_SECONDS_MAX
    while connection.ask("GET", "/metrics").body.count(b"\nkafka_topic_partition_current_offset{") < count:
        assert time.monotonic() < deadline, "/metrics lacks partitions"
        time.sleep(0.1)


def run(setup):
    topics = setup.scaled(TOPICS)
    partitions = topics * PARTITIONS_PER_TOPIC
    [node] = servers.klamm(setup)
    with node:
        node.wait_for("/health/ready")
        for topic in range(topics):
            node.cli("topic", "create", f"topic-{topic}", "--partitions", PARTITIONS_PER_TOPIC)
        with node.connect() as connection:
            wait_for_partitions(connection, partitions)
            size = len(connection.ask("GET", "/metrics").body)
            before = node.cpu_seconds()
            seconds = [connection.ask("GET", "/metrics").seconds for _ in range(SCRAPES)]
            cpu = (node.cpu_seconds() - before) / SCRAPES
    rows = {
        "size, KiB": f"{size / 1024:,.0f}",
        "time, ms (p50 / p99)": report.p50_p99_ms(seconds),
        "CPU per scrape, ms": f"{cpu * 1000:.1f}",
        f"share of a core at one scrape every {SCRAPE_INTERVAL_SECONDS} s": f"{cpu / SCRAPE_INTERVAL_SECONDS:.3%}",
    }
    report.table(f"{SCRAPES} scrapes of `/metrics` with {partitions:,} empty partitions and no groups.", {"Klamm": rows})
