"""The measurements of run.sh."""

import json
import os
import re
import secrets
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median
from threading import Thread
from typing import IO, Any

from store import BUCKET, Store

KLAMM, WORK, SCALE = os.path.abspath(sys.argv[1]), Path(sys.argv[2]), float(sys.argv[3])
RECORD_BYTES = 1000
ROUNDS = 3
TIERED = "-c remote.storage.enable=true -c segment.bytes=64MiB -c local.retention.bytes=100MiB"
STORE = Store(reserved_bytes=int(SCALE * 4 * 2**30))


def klamm(words: str) -> str:
    return subprocess.run([KLAMM, *words.split()], check=True, stdout=subprocess.PIPE, text=True).stdout


@contextmanager
def running(words: str, log: IO[str] | None = None, **settings: str) -> Iterator[int]:
    variables = {f"KLAMM__{key.upper()}": value for key, value in settings.items()}
    with subprocess.Popen([KLAMM, *words.split()], env=os.environ | variables, stdout=subprocess.DEVNULL, stderr=log) as process:
        try:
            yield process.pid
            assert process.poll() is None, f"{words} has ended early"
        finally:
            process.kill()


def until(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 300
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def seconds_for(words: str) -> float:
    began = time.monotonic()
    klamm(words)
    return time.monotonic() - began


def free_addresses(count: int) -> list[str]:
    with ExitStack() as stack:
        return [f"127.0.0.1:{stack.enter_context(socket.create_server(('127.0.0.1', 0))).getsockname()[1]}" for _ in range(count)]


@contextmanager
def cluster(name: str, log: IO[str] | None = None, **more: str) -> Iterator[int]:
    """Three nodes. It yields the process of the first."""
    addresses = free_addresses(6)
    os.environ["KLAMM_BOOTSTRAP"] = addresses[3]
    with ExitStack() as stack:
        nodes = [
            running(
                "server",
                log,
                node__id=str(number + 1),
                node__data_dir=str(WORK / name / str(number)),
                cluster__nodes=",".join(f"{it + 1}@{addresses[it]}" for it in range(3)),
                cluster__secret="the secret of a benchmark, and of nothing else",
                cluster__balance_by_default="false",
                listeners__peer__bind=addresses[number],
                listeners__native__bind=addresses[number + 3],
                listeners__kafka__enabled="false",
                listeners__http__enabled="false",
                log__retention_check_interval_ms="1000",
                remote__url=f"s3://{BUCKET}",
                remote__endpoint=f"http://127.0.0.1:{STORE.server_port}",
                remote__credentials="static",
                remote__access_key_id="key",
                remote__secret_access_key="secret",
                **more,
            )
            for number in range(3)
        ]
        processes = [stack.enter_context(it) for it in nodes]
        probe = [KLAMM, *f"topic create probe -r 3 {TIERED}".split()]
        until(lambda: subprocess.run(probe, capture_output=True, check=False).returncode == 0)
        klamm("topic delete probe")
        yield processes[0]


def remote(topic: str) -> Any:
    return json.loads(klamm(f"topic describe {topic} -o json"))["remote"][0]


def writing(topic: str, size: float) -> str:
    return f"perf produce --topic {topic} --record-size {RECORD_BYTES} --records {int(size / RECORD_BYTES)} --warm-up 0"


def p99_beside(load: str) -> float:
    with running(load):
        report = klamm(f"perf latency --topic small --rate 500 --records {int(5000 * SCALE)} -o json")
    return int(re.findall(r'"p99_us": (\d+)', report)[0]) / 1000


def compare_p99(label: str, local: str, tiered: str) -> None:
    rounds = [(p99_beside(local), p99_beside(tiered)) for _ in range(ROUNDS)]
    for name, times in zip(("local", "tiered"), zip(*rounds, strict=True), strict=True):
        row(f"p99 of small writes beside {label} a {name} topic, ms", f"{median(times):.1f} ({min(times):.1f} to {max(times):.1f})")


def peak_mib(process: int) -> int:
    return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process}/status").read_text())[0]) >> 10


def row(label: str, value: object) -> None:
    print(f"| {label} | {value} |", flush=True)


def measure_tiering(process: int) -> None:
    for topic in ("small", "plain -c segment.bytes=64MiB -c retention.bytes=100MiB", f"cold {TIERED}"):
        klamm(f"topic create {topic} --replicas 1")
    plain, cold = (f"{writing(topic, 1e12)} --rate {100_000_000 // RECORD_BYTES}" for topic in ("plain", "cold"))
    p99_beside(plain)
    requests, memory = STORE.requests, peak_mib(process)
    compare_p99("writing 100 MB/s to", plain, cold)
    row("The node's peak memory before and after those uploads, MiB", f"{memory}, {peak_mib(process)}")
    klamm(writing("cold", SCALE * 10.2 * 2**30 - remote("cold")["remote_bytes"]))
    until(lambda: remote("cold")["local_bytes"] < 165 << 20)
    state = remote("cold")
    row("Requests for each GiB uploaded", round((STORE.requests - requests) * 2**30 / state["remote_bytes"]))
    starts = (state["local_start"] * it // 5 for it in range(5))
    row("`klamm consume` of one cold record, ms", round(1000 * median(seconds_for(f"consume cold -n 1 --from {it}") for it in starts)))
    row("Reading one cold partition, MB/s", round(state["end"] * RECORD_BYTES / 1e6 / seconds_for("perf consume --topic cold")))
    compare_p99("reading", *(f"perf consume --topic {topic} --rounds 100000" for topic in ("plain", "cold")))
    memory = peak_mib(process)
    with running(cold):
        p99_beside("perf consume --topic cold --rounds 100000")
    row("Its peak memory after those reads, and after reads during uploads, MiB", f"{memory}, {peak_mib(process)}")
    until(lambda: remote("cold")["local_bytes"] < 165 << 20)
    state = remote("cold")
    label = f"A new replica with {state['remote_bytes'] / 2**30:.0f} GiB remote and a tail of {state['local_bytes'] >> 20} MiB is in sync, s"
    row(label, f"{seconds_for('topic alter cold -r 2'):.1f}")


def measure_restore(kind: str, configs: str) -> None:
    STORE.objects.clear()
    key, partitions = WORK / "key", int(1000 * SCALE)
    key.write_text(secrets.token_hex(32))
    with cluster(f"{kind}-original", remote__backup_key_file=str(key)):
        klamm(f"topic create many -r 3 -p {partitions} {configs}")
        klamm(f"{writing('many', partitions * 100_000)} --partitions {partitions} --batch-records 100")
        klamm("backup now")
    with cluster(f"{kind}-restored", remote__backup_key_file=str(key)):
        row(f"Restoring {partitions:,} {kind} partitions of 100 kB with three replicas, s", f"{seconds_for('cluster restore'):.1f}")
        assert klamm("consume many -o json").count("\n") == partitions * 100


def measure_points() -> None:
    """Commits wait at most for as long as the controller holds them back, which it logs."""
    STORE.objects.clear()
    partitions, log = int(10_000 * SCALE), WORK / "points.log"
    os.environ["RUST_LOG"] = "error,klamm_actors::tier::points=debug"
    settings = {"remote__backup_key_file": str(WORK / "key"), "remote__upload_interval_ms": "2000"}
    with log.open("a") as file, cluster("points", file, **settings):
        for number in range(10):
            klamm(f"topic create many-{number} -r 1 -p {partitions // 10}")
        klamm("topic create small --replicas 1")
        subprocess.run([KLAMM, "produce", "small", "--transaction"], input=b"first\n", check=True, capture_output=True)
        for number in range(10):
            klamm(f"{writing(f'many-{number}', partitions * 100)} --partitions {partitions // 10} --batch-records 1")
        row(f"The first point with {partitions:,} partitions, s", f"{seconds_for('backup now'):.0f}")

        def holds_ms() -> list[float]:
            return [float(it) / 1000 for it in re.findall(r"held commits for (\d+) µs", log.read_text())]

        def after_points(count: int) -> int:
            wanted = len(holds_ms()) + count
            until(lambda: len(holds_ms()) >= wanted)
            return STORE.requests

        settled = after_points(5)
        row("Requests for ten points of that cluster while it is idle", after_points(10) - settled)
        earlier = len(holds_ms())
        report = klamm(f"perf latency --topic small --rate 500 --records {int(15_000 * SCALE)} -o json")
        holds = holds_ms()[earlier:]
        row(f"Commits are held for each of {len(holds)} points, ms", f"{median(holds):.1f} ({min(holds):.1f} to {max(holds):.1f})")
        times = (int(re.findall(rf'"{name}_us": (\d+)', report)[0]) / 1000 for name in ("p99", "max"))
        row("p99 and maximum of small writes meanwhile, ms", ", ".join(f"{time_ms:.1f}" for time_ms in times))


def main() -> None:
    os.environ["RUST_LOG"] = "error"
    Thread(target=STORE.serve_in_background, daemon=True).start()
    print("| | |\n|---|---|")
    with cluster("tiering") as process:
        measure_tiering(process)
    measure_restore("tiered", TIERED)
    measure_restore("local", "")
    measure_points()


if __name__ == "__main__":
    main()
