#!/usr/bin/env python3
"""Measures Klamm's Schema Registry beside Apicurio's, and the cost of /metrics and of schema validation.

    benches/registry/main.py [compare] [restart] [metrics] [validation]      by default all of them

It prints tables in Markdown, and its progress to stderr. It needs Linux, and for Apicurio Java 25 and Maven.

    KLAMM_BINARY         the broker; by default a new release build
    KLAMM_COMPARE_SCALE  a factor for the counts of schemas, partitions and records
    KLAMM_COMPARE_DIR    where data goes, by default under the target directory; not a memory file system
"""

import os
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import compare
import metrics
import report
import restart
import validation

JOBS = {job.__name__: job for job in (compare, restart, metrics, validation)}
ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")


@dataclass
class Setup:
    """What a job is given."""

    klamm: str
    folder: Path
    scale: float

    def scaled(self, count):
        return max(1, round(count * self.scale))


def build():
    subprocess.run(["cargo", "build", "--release", "--bin", "klamm"], cwd=ROOT, check=True)
    return str(TARGET / "release/klamm")


def main():
    names = sys.argv[1:] or list(JOBS)
    if any(name not in JOBS for name in names):
        sys.exit(__doc__)
    # Leaves the `with` blocks, which stop the servers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    klamm = os.environ.get("KLAMM_BINARY") or build()
    scale = float(os.environ.get("KLAMM_COMPARE_SCALE", "1"))
    parent = Path(os.environ.get("KLAMM_COMPARE_DIR", TARGET / "compare-registry")).resolve()
    parent.mkdir(parents=True, exist_ok=True)
    report.machine(parent, scale)
    for name in names:
        began = time.monotonic()
        with tempfile.TemporaryDirectory(dir=parent) as folder:
            JOBS[name].run(Setup(klamm, Path(folder), scale))
        report.progress(f"{name} took {time.monotonic() - began:.0f} s")


if __name__ == "__main__":
    main()
