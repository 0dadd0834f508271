#!/usr/bin/env python3
"""Reads a file from the disk at a fixed rate, again and again, until it is killed. It leaves little in the page cache.

    benches/read-slowly.py FILE MB_PER_SECOND

Beside it, a broker's writes show how much the disk alone delays them.
"""

import itertools
import os
import sys
import time

STEP_BYTES = 1 << 20
EVICTION_BYTES = 4 << 20


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    file = os.open(sys.argv[1], os.O_RDONLY)
    step_seconds = STEP_BYTES / (float(sys.argv[2]) * 1e6)
    positions = range(0, os.fstat(file).st_size, STEP_BYTES)
    buffer, began = bytearray(STEP_BYTES), time.monotonic()
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    for step, position in enumerate(itertools.cycle(positions), start=1):
        os.preadv(file, [buffer], position)
        end = position + STEP_BYTES
        if end % EVICTION_BYTES == 0:
            os.posix_fadvise(file, end - EVICTION_BYTES, EVICTION_BYTES, os.POSIX_FADV_DONTNEED)
        time.sleep(max(0, began + step * step_seconds - time.monotonic()))


if __name__ == "__main__":
    main()
