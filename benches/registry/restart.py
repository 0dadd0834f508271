"""The time and memory that Klamm needs to load many schemas after a restart."""

import json

import report
import schemas
import servers

VERSIONS = 100_000
RESTARTS = 3


def fill(node, file, count):
    """Writes to `_schemas` directly, since registering would take a sync for each version."""
    with file.open("w") as lines:
        for number, (subject, version, text) in enumerate(schemas.versions(count), 1):
            key = {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}
            value = {"subject": subject, "version": version, "id": number, "schema": text, "deleted": False}
            print(schemas.compact(key), schemas.compact(value), sep="\t", file=lines)
    node.cli("topic", "create", "_schemas", "--config", "cleanup.policy=compact")
    node.cli("produce", "_schemas", file, "--key-separator", "\t")
    file.unlink()


def run(setup):
    count = setup.scaled(VERSIONS)
    [node] = servers.klamm(setup)
    with node:
        node.wait_for("/health/ready")
        fill(node, setup.folder / "records", count)
    times, memories, peaks = [], [], []
    for _ in range(RESTARTS):
        with node:
            times.append(node.wait_for(f"/schemas/ids/{count}") * 1000)
            memories.append(node.memory_mib())
            peaks.append(node.memory_mib("VmHWM"))
            with node.connect() as connection:
                subjects = json.loads(connection.ask("GET", "/subjects").body)
            assert len(subjects) * schemas.VERSIONS_PER_SUBJECT >= count, "subjects are missing"
    rows = {
        "start until the last schema is served, ms": report.median_and_range(times, ",.0f"),
        "memory then, MiB": report.median_and_range(memories, ".0f"),
        "peak memory, MiB": report.median_and_range(peaks, ".0f"),
    }
    report.table(f"{RESTARTS} restarts with {count:,} {schemas.DESCRIPTION}.\nThe log is in the page cache.", {"Klamm": rows})
