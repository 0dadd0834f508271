"""psycopg, pandas with SQLAlchemy, and asyncpg against the topics of mod.rs."""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import asyncpg
import pandas
import psycopg
import sqlalchemy

ADDRESS = f"//ana@127.0.0.1:{sys.argv[1]}/klamm"
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)
ENDLESS = "SELECT count(*) FROM range(1000000000000) WHERE value > random()"
HOSTILE = ["' OR true --", "\\' OR true --", "''", "$1", "x'); DROP QUERY q; --"]


def same(got, expected):
    assert got == expected, f"{got!r} instead of {expected!r}"


def fails(sqlstate, action, *arguments):
    try:
        action(*arguments)
    except psycopg.Error as error:
        assert error.sqlstate == sqlstate, f"{error.sqlstate}: {error}"
    else:
        raise AssertionError(f"{arguments} has succeeded")


def check_values_come_back_as_they_were_sent(db):
    values = [
        None, True, -7, 2**63 - 1, 0.1, 1e300, float("-inf"), "grüße", "", b"\0\xff'", *HOSTILE,
        *map(Decimal, ["0", "-12.50", "0.00000001", "1E+8", "9" * 38]),
        date(1, 1, 1), time(1, 2, 3, 400), NOON + timedelta(microseconds=10),
        timedelta(0), timedelta(days=2, seconds=3, microseconds=40), timedelta(hours=-1),
        [1, None], [NOON], [b"\\"],
    ]
    for mark, binary in [("%t", True), ("%b", False)]:
        same(list(db.execute("SELECT " + ",".join([mark] * len(values)), values, binary=binary).fetchone()), values)
    same(db.execute(r"SELECT '\x00ff'::bytea, %s::numeric", [Decimal("1E-15")]).fetchone(), (b"\0\xff", Decimal("1E-15")))
    texts = ["a b", "", "NULL", None, '{"\\,']
    same(db.execute("SELECT %t::text[], %b", [texts, texts]).fetchone(), (texts, texts))


def check_a_parameter_stays_a_value(db):
    for text in HOSTILE:
        same(db.execute("SELECT id FROM orders WHERE city = %s OR city = ANY(%s)", [text, [text]]).fetchall(), [])
    same(db.execute("SELECT id FROM orders ORDER BY %s, id DESC LIMIT %s", [1, "1"]).fetchall(), [(10,)])


def check_parameters_get_the_types_of_their_columns(db):
    for condition, value in [("id > %s", "9"), ("id = ANY(%s)", ["10"]), ("placed > %s", "2026-01-31 13:30+01")]:
        same(db.execute(f"SELECT id FROM orders WHERE {condition}", [value]).fetchall(), [(10,)])
    same(db.execute("SELECT id FROM orders WHERE id = ANY(%s)", [[]]).fetchall(), [])


def check_nested_values_and_local_times(db):
    query = "SELECT buyer, tags, placed AT TIME ZONE 'Europe/Oslo' FROM public.orders WHERE id = 9"
    same(db.execute(query).fetchone(), ({"name": "Ann"}, ["a"], datetime(2026, 1, 31, 13)))
    query = "SELECT id FROM (SELECT id, placed AT TIME ZONE 'Europe/Oslo' AS t FROM orders) WHERE t = %s FETCH FIRST ROW ONLY"
    same(db.execute(query, ["2026-01-31 13:00:00+05"]).fetchall(), [(9,)])


def check_a_time_zone_changes_no_instant(db):
    db.execute("SET TIME ZONE 'Asia/Tokyo'")
    for mark in ["%t", "%b"]:
        query = f"SELECT placed, extract(hour FROM placed), placed::timestamp FROM orders WHERE placed = {mark}"
        same(db.execute(query, [NOON]).fetchall(), [(NOON, 21, datetime(2026, 1, 31, 21))])
    db.commit()
    db.autocommit = True
    fails("0A000", db.execute, "CREATE STREAM days AS SELECT placed::date AS day FROM orders")


def check_errors_have_codes_and_leave_the_connection_usable(db):
    for sqlstate, query in [
        ("42601", "SELEC 1"),
        ("42P01", "SELECT * FROM nothing"),
        ("42703", "SELECT nothing FROM orders"),
        ("22012", "SELECT id / 0 FROM orders"),
        ("22000", "SET TIME ZONE 'Europe/Nowhere'"),
        ("0A000", "BEGIN ISOLATION LEVEL SERIALIZABLE"),
        ("25001", "CREATE STREAM s AS SELECT id FROM orders"),
        ("25006", "BEGIN READ ONLY; CREATE STREAM s AS SELECT id FROM orders"),
        ("54000", "SELECT 1" + "+1" * 20_000),
        ("54000", "SELECT 1, 1" + " UNION SELECT 1, 1" * 1000),
        ("54000", "SELECT 1" + "+{a:1,b:o.end}" * 1000),
        ("54000", "WITH a0 AS (SELECT 1)" + "".join(f", a{n + 1} AS (SELECT * FROM a{n} UNION SELECT * FROM a{n})" for n in range(9)) + " SELECT 1"),
        ("57014", f"SET LOCAL statement_timeout = 50; {ENDLESS}"),
    ]:
        fails(sqlstate, db.execute, query)
        db.rollback()
    same(db.execute("SELECT 1" + "+1" * 200).fetchone(), (201,))
    same(db.execute("SHOW statement_timeout").fetchone(), ("0",))


def check_cancelling(db):
    running = ThreadPoolExecutor().submit(db.execute, ENDLESS)
    while wait([running], 0.05).not_done:
        db.cancel_safe()
    fails("57014", running.result)
    same(db.execute("SELECT 1").fetchone(), (1,))


def check_rows_are_sent_as_they_are_computed(db):
    same(next(db.cursor().stream("SELECT * FROM range(1000000000000)")), (0,))


def check_inserting_and_following(db):
    db.autocommit = True
    same(db.execute('INSERT INTO "page-views" (page, n) VALUES (%s, %s)', [HOSTILE[1], 2]).rowcount, 1)
    changes = db.cursor().stream('SELECT page, sum(n) FROM "page-views" WHERE n > %s GROUP BY page EMIT CHANGES', [1])
    with closing(changes):
        same(next(changes), ("+", HOSTILE[1], 2))


def check_pandas(_):
    engine = sqlalchemy.create_engine(f"postgresql+psycopg:{ADDRESS}")
    frame = pandas.read_sql("SELECT id, price, placed FROM orders WHERE city = %(city)s", engine, params={"city": "Oslo"})
    same(frame.to_dict("records"), [{"id": 9, "price": 7.5, "placed": NOON}])
    same(sorted(sqlalchemy.inspect(engine).get_table_names()), ["orders", "page-views"])
    same(list(pandas.read_sql_table("orders", engine)["id"]), [9, 10])


def check_asyncpg(_):
    async def query():
        async with asyncpg.create_pool(f"postgresql:{ADDRESS}", min_size=1) as pool:
            await pool.execute('INSERT INTO public."page-views" (n) VALUES ($1)', 3)
            return await pool.fetch("SELECT sum(id), min(placed) FROM orders WHERE placed >= $1 AND id = ANY($2) LIMIT $3", NOON, [9, 10], 1)

    same([dict(it) for it in asyncio.run(query())], [{"sum": 19, "min": NOON}])


for check in [it for name, it in globals().items() if name.startswith("check_")]:
    with psycopg.connect(f"postgresql:{ADDRESS}") as connection:
        check(connection)
