"""The measurements of run.sh. The arguments are a directory, the number of bids, and optionally the queries' names."""

import json
import os
import re
import resource
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import duckdb
from cpu import cpu_seconds
from flink import Columns, Flink, start_flink

HERE = Path(__file__).resolve().parent
KLAMM, KLAMM_SQL = (os.path.abspath(os.environ[name]) for name in ("KLAMM", "KLAMM_SQL"))
CATCH_UP_SECONDS_MAX = 600
IDLE_QUERIES = 20
# By then the idle timeout has passed, and the worker has saved its state.
SETTLING_SECONDS = 35
IDLE_SECONDS = 30

database = duckdb.connect(config={"autoinstall_known_extensions": False})


@dataclass
class Query:
    name: str
    kind: str
    select: str
    in_duckdb: str


def queries() -> Iterator[Query]:
    for name, kind, text in re.findall(r"-- (q\d+) (\w+)\n(.*?)(?=-- q|\Z)", (HERE / "queries.sql").read_text(), re.DOTALL):
        select, _, in_duckdb = text.partition("-- DuckDB")
        yield Query(name, kind, select, in_duckdb or select)


def sql(statement: str, output: str = "parquet") -> bytes:
    return subprocess.check_output([KLAMM_SQL, statement, "--output", output])


def create_topic(name: str) -> None:
    subprocess.run([KLAMM, "topic", "create", name, "--partitions", "4"], stdout=sys.stderr, check=True)


def produce(topic: str, rows: str) -> None:
    database.execute(f"COPY ({rows}) TO 'input.json'")
    create_topic(topic)
    subprocess.run([KLAMM, "produce", topic, "input.json"], stdout=sys.stderr, check=True)


def columns_of(table: str) -> Columns:
    return [(name, kind) for name, kind, *_ in database.sql(f"DESCRIBE {table}").fetchall()]


def load(bids: int) -> None:
    database.execute(f"SET enable_external_file_cache = false; SET enable_progress_bar = false; SET VARIABLE bids = {bids}")
    database.execute((HERE / "data.sql").read_text())
    for topic in ("label", "person", "auction", "bid"):
        produce(topic, f"FROM {topic}")
    Path("arrivals.parquet").write_bytes(sql("SELECT bidder, _timestamp FROM bid"))


def has_expected_rows(select: str) -> bool:
    Path("found.parquet").write_bytes(sql(select))
    # In JSON, times are text.
    columns = enumerate(columns_of("expected"), 1)
    types = ", ".join(f"#{number}::{kind}" if kind in ("DATE", "TIMESTAMP") else f"#{number}" for number, (_, kind) in columns)
    found = f"SELECT {types} FROM 'found.parquet'"
    differences = f"(FROM expected EXCEPT ALL {found}) UNION ALL ({found} EXCEPT ALL FROM expected)"
    return not database.sql(f"{differences} LIMIT 1").fetchall()


def seconds_of_ended_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def once(query: Query) -> float:
    before = seconds_of_ended_children()
    assert has_expected_rows(query.select), f"{query.name} differs from DuckDB"
    return seconds_of_ended_children() - before


def await_result(name: str) -> None:
    deadline = time.monotonic() + CATCH_UP_SECONDS_MAX
    while (status := json.loads(sql("SHOW QUERIES", "json")))["lag"] != 0 or not has_expected_rows(f"SELECT * FROM {name}"):
        assert status["state"] != "failed" and time.monotonic() < deadline, f"{name} differs from DuckDB: {status}"
        time.sleep(1)


@contextmanager
def start_worker() -> Iterator[Path]:
    with subprocess.Popen([KLAMM_SQL, "serve"], env={**os.environ, "RUST_LOG": "warn"}) as worker:
        try:
            yield Path(f"/proc/{worker.pid}")
        finally:
            worker.terminate()


def continuously(query: Query) -> float:
    sql(f"CREATE {query.kind} {query.name} AS {query.select}")
    with start_worker():
        await_result(query.name)
        sql(f"DROP QUERY {query.name} DELETE TOPIC")
        before = seconds_of_ended_children()
    return seconds_of_ended_children() - before


def in_flink(query: Query, flink: Flink) -> float | None:
    found = re.search(rf"-- {query.name}( \d+)?\n(.*?)(?=-- q|\Z)", (HERE / "flink.sql").read_text(), re.DOTALL)
    if not found:
        return None
    keys, select = found.groups()
    columns = [(f"c{index}", kind) for index, (_, kind) in enumerate(columns_of("expected"))]
    for topic in (f"warm_up_{query.name}", f"flink_{query.name}"):
        create_topic(topic)
        flink.add_output(topic, columns, int(keys or 0))
        seconds = flink.execute(f"INSERT INTO {topic} {select or query.select}")
    rows = f"SELECT {', '.join(name for name, _ in columns)} FROM {'latest' if keys else 'records'}({topic})"
    assert has_expected_rows(rows), f"Flink's {query.name} differs from DuckDB"
    return seconds


def compare(chosen: list[Query], bids: int) -> None:
    print("| | Once | Continuously | Flink |\n|---|---|---|---|")
    with start_flink() as flink:
        for topic in ("auction", "bid"):
            flink.add_input(topic, columns_of(topic))
        for query in chosen:
            assert database.execute(f"CREATE OR REPLACE TABLE expected AS {query.in_duckdb}").fetchone() != (0,), query.name
            seconds = (once(query), continuously(query), in_flink(query, flink))
            cells = ("-" if it is None else f"{it * 1e6 / bids:.1f}" for it in seconds)
            print(f"| {query.name} | {' | '.join(cells)} |", flush=True)


def idle(label: str, definitions: list[str]) -> None:
    for number, definition in enumerate(definitions):
        sql(f"CREATE TABLE idle{number} {definition}")
    with start_worker() as worker:
        deadline = time.monotonic() + CATCH_UP_SECONDS_MAX
        while busy := [it for it in sql("SHOW QUERIES", "json").splitlines() if json.loads(it)["lag"] != 0]:
            assert time.monotonic() < deadline, busy
            time.sleep(1)
        time.sleep(SETTLING_SECONDS)
        before = cpu_seconds(worker)
        time.sleep(IDLE_SECONDS)
        print(f"| {label} | {(cpu_seconds(worker) - before) * 100 / IDLE_SECONDS:.1f} |", flush=True)
    sql(";".join(f"DROP QUERY idle{number} DELETE TOPIC" for number in range(len(definitions))), "json")


def compare_idle() -> None:
    print("\n| | Percent of a core |\n|---|---|")
    produce("few_bids", "FROM bid LIMIT 1000")
    idle("q0 to q19", [re.sub(r"\bbid\b", "few_bids", f"AS {it.select}") for it in queries()][:IDLE_QUERIES])
    for label, size in (("closed windows", "1s"), ("open windows", "1000 days")):
        count = f"WITH (grace = '1s', idle_timeout = '5s') AS SELECT count(*) AS bids FROM few_bids GROUP BY tumble(t, '{size}')"
        idle(label, [count] * IDLE_QUERIES)


def main() -> None:
    directory, bids, *names = sys.argv[1:]
    os.chdir(directory)
    load(int(bids))
    if chosen := [it for it in queries() if it.name in names or not names]:
        compare(chosen, int(bids))
    if "idle" in names or not names:
        compare_idle()


main()
