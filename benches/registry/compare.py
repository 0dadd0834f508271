"""Start, memory, registration and look-up: Klamm on one node and on three, and Apicurio."""

import random
import time
from contextlib import ExitStack
from itertools import cycle, takewhile

import report
import schemas
import servers

SCHEMAS = 10_000
CLUSTER_SCHEMAS = 2_000
LOOK_UPS = 10_000
# A slow registry gets fewer requests, so that a run stays short.
REGISTER_SECONDS_MAX = 60
LOOK_UP_SECONDS_MAX = 5
IDLE_SECONDS = 1


def idle_memory_mib(nodes):
    time.sleep(IDLE_SECONDS)
    return f"{max(node.memory_mib() for node in nodes):.0f}"


def warm(seconds):
    """Leaves out the first half, during which a JVM still compiles."""
    return report.p50_p99_ms(seconds[len(seconds) // 2 :])


def within(seconds, items):
    deadline = time.monotonic() + seconds
    return takewhile(lambda _: time.monotonic() < deadline, items)


def measure(setup, nodes, count=SCHEMAS):
    rows = {}
    with ExitStack() as stack:
        for node in nodes:
            stack.enter_context(node)
        ready = max(node.wait_for("/subjects") for node in nodes)
        rows["start until the registry answers, ms"] = f"{ready * 1000:,.0f}"
        rows["memory when empty, MiB"] = idle_memory_mib(nodes)
        connections = [stack.enter_context(node.connect()) for node in nodes]
        # Apicurio checks nothing by default.
        connections[0].ask("PUT", "/config", {"compatibility": "BACKWARD"})
        versions = within(REGISTER_SECONDS_MAX, schemas.versions(setup.scaled(count)))
        turns = cycle(connections)
        ids, seconds = zip(*(next(turns).register(subject, text) for subject, _, text in versions))
        assert len(set(ids)) == len(ids), "two schemas have the same id"
        rows["schemas registered"] = f"{len(ids):,}"
        rows["memory with them, MiB"] = idle_memory_mib(nodes)
        rows["registration, ms (p50 / p99)"] = warm(seconds)
        wanted = within(LOOK_UP_SECONDS_MAX, random.Random(1).choices(ids, k=setup.scaled(LOOK_UPS)))
        seconds = [connections[0].ask("GET", f"/schemas/ids/{one}").seconds for one in wanted]
        rows["look-up by id, ms (p50 / p99)"] = warm(seconds)
    return rows


def run(setup):
    report.table(
        f"{schemas.DESCRIPTION}, level BACKWARD, one request at a time.\n"
        "Klamm syncs each registration to disk, and three nodes take them in turn. Apicurio stores them only in memory.\n"
        "Memory is the resident size of the whole process, on the node with the most. Times are of the second half of\n"
        "the requests.",
        {
            "Klamm": measure(setup, servers.klamm(setup)),
            "Klamm, three nodes": measure(setup, servers.klamm(setup, 3), CLUSTER_SCHEMAS),
            "Apicurio 2.3.1": measure(setup, [servers.apicurio(setup)]),
        },
    )
