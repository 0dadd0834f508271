"""A topic of JSON without a schema, whose columns Klamm has to infer, and queries over it. PostgreSQL has the same rows in a table."""

import json
from random import Random

CREATE_TABLE = "CREATE TABLE events (n bigint, x float8, city text, placed timestamptz)"
# Conditions that every record meets. They stand for `{ALWAYS}`, which is `true` in PostgreSQL.
ALWAYS = ["_timestamp > '2000-01-01'", "_offset >= 0", "_partition IN (0, 1)", "_key IS NULL"]
MOMENT = "'2026-01-31 <11|12|13>:<00|30><|:00.5><|Z|+01>'"
WHERE = f"WHERE <{{ALWAYS}}|n › 1|placed BETWEEN {MOMENT} AND {MOMENT}|placed ‹ {MOMENT} AND {{ALWAYS}}>"
QUERIES = [
    f"SELECT <|DISTINCT ><n|city, x|placed> FROM events {WHERE}",
    f"SELECT count(*) FROM (SELECT <|DISTINCT ><*|e.*> FROM events e {WHERE}) q",
    "SELECT count(*) FROM (SELECT DISTINCT <*|e.*> FROM events e WHERE {ALWAYS}) q",
    f"SELECT count(*) FROM (SELECT * FROM events {WHERE} <UNION|UNION ALL|INTERSECT|EXCEPT> SELECT * FROM events {WHERE}) q",
    f"SELECT city, <min(placed)|max(placed)|sum(x)|sum(n) / count(*)|count(DISTINCT placed)> FROM events {WHERE} GROUP BY city",
    f"SELECT extract(<hour|minute|second> FROM placed) / <1|60> FROM events {WHERE}",
]


def rows(random: Random) -> list[dict[str, object]]:
    """Times have up to nine decimals, and some rows are there several times."""

    def row() -> dict[str, object]:
        fraction = random.choice(["", ".5", ".123", ".123456", ".123456321"])
        zone = random.choice(["Z", "+01:00", "-00:30"])
        return {
            "n": random.choice([None, 1, 2, 3]),
            "x": random.choice([None, 2, 0.5, -1.25]),
            "city": random.choice([None, "Oslo", "Bonn"]),
            "placed": f"2026-01-31T{random.randint(11, 13)}:{random.choice(['00', '29', '30'])}:00{fraction}{zone}",
        }

    return random.choices([row() for _ in range(30)], k=60)


def as_lines(rows: list[dict[str, object]]) -> str:
    return "\n".join(map(json.dumps, rows))


def insert(rows: list[dict[str, object]]) -> str:
    return f"INSERT INTO events SELECT * FROM json_populate_recordset(NULL::events, '{json.dumps(rows)}')"
