"""The measurements of run.sh. The arguments are a directory, the number of bids, and optionally the queries' names."""

import json
import os
import re
import resource
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import duckdb

HERE = Path(__file__).resolve().parent
KLAMM, KLAMM_SQL = (os.path.abspath(os.environ[name]) for name in ("KLAMM", "KLAMM_SQL"))
CATCH_UP_SECONDS_MAX = 600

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


def load(bids: int) -> None:
    database.execute(f"SET enable_external_file_cache = false; SET enable_progress_bar = false; SET VARIABLE bids = {bids}")
    database.execute((HERE / "data.sql").read_text())
    for topic in ("label", "person", "auction", "bid"):
        database.execute(f"COPY {topic} TO 'input.json'")
        for command in (["topic", "create", topic, "--partitions", "4"], ["produce", topic, "input.json"]):
            subprocess.run([KLAMM, *command], stdout=sys.stderr, check=True)
    Path("arrivals.parquet").write_bytes(sql("SELECT bidder, _timestamp FROM bid"))


def has_expected_rows(select: str) -> bool:
    Path("found.parquet").write_bytes(sql(select))
    differences = "(FROM expected EXCEPT ALL FROM 'found.parquet') UNION ALL (FROM 'found.parquet' EXCEPT ALL FROM expected)"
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


def continuously(query: Query) -> float:
    sql(f"CREATE {query.kind} {query.name} AS {query.select}")
    with subprocess.Popen([KLAMM_SQL, "serve"], env={**os.environ, "RUST_LOG": "warn"}) as worker:
        try:
            await_result(query.name)
            sql(f"DROP QUERY {query.name} DELETE TOPIC")
            before = seconds_of_ended_children()
        finally:
            worker.terminate()
    return seconds_of_ended_children() - before


def main() -> None:
    directory, bids, *names = sys.argv[1:]
    os.chdir(directory)
    load(int(bids))
    print("| | Once | Continuously |\n|---|---|---|")
    for query in queries():
        if query.name in names or not names:
            assert database.execute(f"CREATE OR REPLACE TABLE expected AS {query.in_duckdb}").fetchone() != (0,), query.name
            cells = (f"{run(query) * 1e6 / int(bids):.1f}" for run in (once, continuously))
            print(f"| {query.name} | {' | '.join(cells)} |", flush=True)


main()
