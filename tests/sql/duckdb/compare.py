"""Runs queries.sql in DuckDB and in `klamm sql`, on the same JSON from vega_datasets. DuckDB reads Klamm's results as Parquet.

KLAMM is the binary, and the arguments are passed on to it. The working directory gets temporary files.
"""

import math
import os
import subprocess
import sys
from decimal import Decimal
from importlib.metadata import distribution
from itertools import zip_longest
from pathlib import Path

import duckdb

DATA = distribution("vega_datasets").locate_file("vega_datasets/_data")
TABLES = {
    "airports": f"FROM '{DATA}/airports.csv'",
    "cars": f"FROM '{DATA}/cars.json'",
    "weather": f"FROM '{DATA}/seattle-weather.csv'",
    "stocks": f"SELECT symbol, strptime(date, '%b %d %Y')::date AS date, price FROM '{DATA}/stocks.csv'",
    "temperatures": f"SELECT temp, strptime(date, '%Y/%m/%d %H:%M:%S') AS taken FROM read_csv('{DATA}/sf-temps.csv', types={{'date': 'text'}})",
    "states": """SELECT state, list(iata ORDER BY iata) AS codes, {'north': max(latitude), 'south': min(latitude)} AS extent
                 FROM airports GROUP BY state""",
}
# Klamm's windows, in DuckDB's terms.
WINDOWS = """
    CREATE MACRO tumble(t, size) AS time_bucket(size, t::timestamp, TIMESTAMP '1970-01-01');
    CREATE MACRO hop(t, size, step) AS unnest(generate_series(tumble(t, step) - size + step, tumble(t, step), step));
"""
COMMAND_SECONDS_MAX = 180

database = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})


def klamm(*arguments: str) -> bytes:
    return subprocess.check_output([os.environ["KLAMM"], *arguments], timeout=COMMAND_SECONDS_MAX)


def load(name: str, query: str) -> None:
    database.execute(f"COPY ({query}) TO '{name}.json'; CREATE TABLE {name} AS FROM '{name}.json'")
    klamm("topic", "create", name, "--partitions", "3")
    klamm("produce", name, f"{name}.json", *sys.argv[1:])


def same(ours: object, theirs: object) -> bool:
    if isinstance(ours, tuple) and isinstance(theirs, tuple):
        return len(ours) == len(theirs) and all(map(same, ours, theirs))
    # Floating-point sums depend on their order.
    if isinstance(ours, (float, Decimal)) and isinstance(theirs, (float, Decimal)):
        return math.isclose(ours, theirs, rel_tol=1e-9, abs_tol=1e-9)
    return ours == theirs


def difference(query: str) -> str | None:
    expected = database.sql(query).fetchall()
    assert expected, query
    try:
        Path("result.parquet").write_bytes(klamm("sql", query, "--output", "parquet", *sys.argv[1:]))
    except subprocess.CalledProcessError:
        return "klamm sql has failed"
    rows = zip_longest(database.sql("FROM 'result.parquet'").fetchall(), expected)
    return next((f"Klamm has {ours}, and DuckDB {theirs}" for ours, theirs in rows if not same(ours, theirs)), None)


def main() -> None:
    # Each result is in the same file.
    database.execute("SET enable_external_file_cache = false")
    database.execute(WINDOWS)
    for name, query in TABLES.items():
        load(name, query)
    queries = Path(__file__).with_name("queries.sql").read_text().split(";\n")[:-1]
    failures = [f"{query}\n    {found}" for query in queries if (found := difference(query))]
    print(f"{len(queries) - len(failures)} of {len(queries)} results are equal")
    sys.exit("\n".join(failures) or None)


main()
