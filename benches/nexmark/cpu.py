"""The CPU time of a running process or thread."""

import os
from pathlib import Path


def cpu_seconds(proc_entry: Path) -> float:
    fields = (proc_entry / "stat").read_text().rpartition(") ")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
