"""Prints the results in Markdown."""

import datetime
import math
import os
import platform
import re
import statistics
import sys
import tempfile
import time
from pathlib import Path


def progress(message):
    print(f"compare-registry: {message}", file=sys.stderr)


def table(caption, columns):
    """Prints {column: {row: cell}}. A column may lack rows."""
    print(f"\n{caption}\n")
    print(f"| | {' | '.join(columns)} |")
    print("|---|" + "--:|" * len(columns))
    for row in dict.fromkeys(row for cells in columns.values() for row in cells):
        print(f"| {row} | {' | '.join(cells.get(row, '-') for cells in columns.values())} |", flush=True)


def p50_p99_ms(seconds):
    ordered = sorted(seconds)
    return " / ".join(f"{ordered[math.ceil(len(ordered) * share) - 1] * 1000:.3f}" for share in (0.5, 0.99))


def median_and_range(values, form):
    return f"{statistics.median(values):{form}} ({min(values):{form}} to {max(values):{form}})"


def sync_times(folder):
    """The seconds of small synced appends, to compare registrations with."""
    with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
        for _ in range(200):
            began = time.perf_counter()
            file.write(bytes(1024))
            os.fdatasync(file.fileno())
            yield time.perf_counter() - began


def machine(folder, scale):
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    print(
        f"- **Machine:** {len(os.sched_getaffinity(0))} cores of {model[1] if model else platform.machine()} "
        f"with {memory_gib:.0f} GiB, {datetime.date.today()}. The load runs on the same cores.\n"
        f"- **Disk:** appending 1 KiB and syncing it takes {p50_p99_ms(sync_times(folder))} ms (p50 / p99).\n"
        f"- **Run:** scale {scale:g}, load average before it {os.getloadavg()[0]:.2f}. "
        "Figures with a range in brackets are medians."
    )
