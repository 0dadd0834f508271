"""Runs jobs in one JVM with Flink.java, from topics to topics and exactly once."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from cpu import cpu_seconds

TYPES = {"HUGEINT": "BIGINT", "TIMESTAMP": "TIMESTAMP(3)", "VARCHAR": "STRING"}

# Their names, and their types in DuckDB.
Columns = list[tuple[str, str]]


class Flink:
    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self.process = process

    def execute(self, statement: str) -> float:
        """Returns the CPU seconds of its job, without planning, the start of the cluster, and the JIT compiler."""
        assert self.process.stdout
        print(*statement.split(), file=self.process.stdin, flush=True)
        assert self.process.stdout.readline() == "started\n", statement
        before = self.seconds_without_compiler()
        assert self.process.stdout.readline() == "ended\n", statement
        return self.seconds_without_compiler() - before

    def seconds_without_compiler(self) -> float:
        process = Path(f"/proc/{self.process.pid}")
        seconds = cpu_seconds(process)
        for thread in (process / "task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                if "Compiler" in (thread / "comm").read_text():
                    seconds -= cpu_seconds(thread)
        return seconds

    def add_input(self, topic: str, columns: Columns) -> None:
        options = {"scan.startup.mode": "earliest-offset", "scan.bounded.mode": "latest-offset",
                   "properties.isolation.level": "read_committed"}
        self.add_table(topic, columns, "", options)
        self.execute(f"CREATE TABLE timed_{topic} (WATERMARK FOR t AS t - INTERVAL '4' SECOND) LIKE {topic}")

    def add_output(self, topic: str, columns: Columns, keys: int) -> None:
        key = ", ".join(f"`{name}`" for name, _ in columns[:keys])
        options = {"sink.delivery-guarantee": "exactly-once", "sink.transactional-id-prefix": topic,
                   "properties.transaction.timeout.ms": "600000", "properties.batch.size": "262144", "properties.linger.ms": "100"}
        if key:
            options |= {"connector": "upsert-kafka", "key.format": "json"}
        self.add_table(topic, columns, key and f", PRIMARY KEY ({key}) NOT ENFORCED", options)

    def add_table(self, topic: str, columns: Columns, constraint: str, options: dict[str, str]) -> None:
        common = {"connector": "kafka", "topic": topic, "value.format": "json", "properties.bootstrap.servers": os.environ["KAFKA"]}
        settings = ", ".join(f"'{name}' = '{value}'" for name, value in (common | options).items())
        declared = ", ".join(f"`{name}` {TYPES.get(kind, kind)}" for name, kind in columns)
        self.execute(f"CREATE TABLE {topic} ({declared}{constraint}) WITH ({settings})")


@contextmanager
def start_flink() -> Iterator[Flink]:
    # The time of a compiler's thread could no longer be subtracted if that ended.
    options = ["-Xms2G", "-Xmx2G", "-XX:+UseParallelGC", "-XX:-UseDynamicNumberOfCompilerThreads", f"-Djava.io.tmpdir={Path.cwd()}",
               "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", os.environ["FLINK_CLASSPATH"]]
    with subprocess.Popen(["java", *options, "Flink"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Flink(process)
        finally:
            process.terminate()
