#!/usr/bin/env python3
"""Two builds of Klamm under the same loads of librdkafka, as a table in Markdown.

    benches/compare-builds.py EARLIER_BINARY LATER_BINARY [PAIRS]

A shared machine can be twice as slow from one minute to the next. So both brokers run at the same time, and take turns
with loads of about a second. Each figure is the later build's as a multiple of the earlier one's: the median of the
pairs, with the quartiles in brackets. The same binary twice shows the noise. KLAMM_KAFKA_LOAD names a build of
benches/kafka-load instead of a new one.
"""

import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

PAIRS = 20
CONSUME = "--set fetch.queue.backoff.ms=2"
AT_ONCE = "--set linger.ms=0"
# Each with the figure that the generator prints. A load that reads follows the one that has written its topic.
LOADS = {
    "produce 100 B": ("produce --topic small --size 100 --records 300000", "records_s"),
    "consume 100 B": (f"consume --topic small --records 300000 {CONSUME}", "records_s"),
    "produce 1 KiB": ("produce --topic medium --size 1024 --records 80000", "records_s"),
    "consume 1 KiB": (f"consume --topic medium --records 80000 {CONSUME}", "records_s"),
    "produce 16 KiB": ("produce --topic large --size 16384 --records 5000", "records_s"),
    "consume 16 KiB": (f"consume --topic large --records 5000 {CONSUME}", "records_s"),
    "10,000/s of 1 KiB": (f"produce --topic rate --size 1024 --rate 10000 --records 5000 {AT_ONCE}", "p50_ms"),
    "end to end, one at a time": (f"end-to-end --topic single --records 500 {AT_ONCE}", "mean_ms"),
}
PARTITIONS = {"small": 6, "medium": 6, "large": 6, "rate": 6, "single": 1}
FIGURES = {"records_s": "records/s", "p50_ms": "median latency", "mean_ms": "mean latency"}


def generator():
    command = "cargo bench -p klamm-kafka-load --no-run".split()
    built = subprocess.run(command, check=True, capture_output=True, text=True)
    return re.search(r"Executable.*\((.*)\)", built.stderr)[1]


@contextmanager
def broker(binary, load, target):
    """Yields a function that runs a load, and returns the broker's CPU time and the generator's output."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    with tempfile.TemporaryDirectory(dir=target) as data:
        environment = {
            **os.environ,
            "KLAMM__NODE__DATA_DIR": data,
            "KLAMM__LISTENERS__KAFKA__BIND": address,
            "KLAMM__LISTENERS__NATIVE__BIND": "127.0.0.1:0",
            "RUST_LOG": "error",
        }
        with subprocess.Popen([binary, "server"], env=environment, cwd=data) as process:

            def cpu_nanoseconds():
                threads = Path(f"/proc/{process.pid}/task").glob("*/schedstat")
                return sum(int(thread.read_text().split()[0]) for thread in threads)

            def run(words):
                command, *options = words.split()
                before = cpu_nanoseconds()
                output = subprocess.check_output([load, command, "--bootstrap", address, *options], text=True)
                return cpu_nanoseconds() - before, output

            try:
                run("ready")
                for topic, partitions in PARTITIONS.items():
                    run(f"create --topic {topic} --partitions {partitions}")
                yield run
            finally:
                process.terminate()


def measure_pair(binaries, load, target, order):
    """Yields each load's name, and its multiples. The brokers are new, so that no luck of one process lasts."""
    with ExitStack() as stack:
        brokers = {side: stack.enter_context(broker(binaries[side], load, target)) for side in order}
        for name, (words, figure) in LOADS.items():
            cpu, value = {}, {}
            for side in order:
                cpu[side], output = brokers[side](words)
                value[side] = float(re.search(rf"{figure}=(\S+)", output)[1])
            yield name, (cpu[1] / cpu[0], value[1] / value[0])


def cell(multiples):
    low, median, high = statistics.quantiles(multiples)
    return f"{median:.2f} ({low:.2f} to {high:.2f})"


def main():
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    binaries = [Path(binary).resolve() for binary in sys.argv[1:3]]
    os.chdir(Path(__file__).parent.parent)
    load = os.environ.get("KLAMM_KAFKA_LOAD") or generator()
    target = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
    results = {name: [] for name in LOADS}
    for pair in range(int(sys.argv[3]) if sys.argv[3:] else PAIRS):
        for name, multiples in measure_pair(binaries, load, target, (pair % 2, 1 - pair % 2)):
            results[name].append(multiples)
    print("| Load | Broker's CPU | Speed |\n|---|---|---|")
    for name, (_, figure) in LOADS.items():
        cpu, value = zip(*results[name])
        print(f"| {name} | {cell(cpu)} | {FIGURES[figure]} {cell(value)} |")


if __name__ == "__main__":
    main()
