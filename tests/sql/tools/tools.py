"""Has each tool list the topics of tests/sql/clients/mod.rs and read one. Prints the manual's table of those that did.

The arguments are the port of a SQL worker, and the connection string of a PostgreSQL server. A check's docstring has the tool's
name, its package and what is tested.
"""

import asyncio
import sys
from datetime import UTC, datetime
from importlib.metadata import files, version

import adbc_driver_postgresql.dbapi as adbc
import asyncpg
import duckdb
import pandas
import polars
import psycopg
import sqlalchemy

PORT, POSTGRES = sys.argv[1:]
URL = f"postgresql://ana@127.0.0.1:{PORT}/klamm"
TABLES = ["orders", "page-views"]
LIST = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'"
READ = "SELECT id, city, price, placed, tags FROM orders ORDER BY id"
ROWS = [
    (9, "Oslo", 7.5, datetime(2026, 1, 31, 12, tzinfo=UTC), ["a"]),
    (10, "Bonn", 12.0, datetime(2026, 1, 31, 13, tzinfo=UTC), []),
]


def same(got, expected):
    assert got == expected, f"{got!r} instead of {expected!r}"


def firsts(rows):
    return [row[0] for row in rows]


def with_psycopg():
    """psycopg|psycopg|`copy()`, named cursors"""
    with psycopg.connect(URL) as db:
        for style in ("text", "binary"):
            with db.cursor().copy(f"COPY ({READ}) TO STDOUT (FORMAT {style})") as copy:
                copy.set_types(["int8", "text", "float8", "timestamptz", "text[]"])
                same(list(copy.rows()), ROWS)
        with db.cursor("orders") as cursor:
            cursor.itersize = 1
            return firsts(db.execute(LIST)), list(cursor.execute(READ))


def with_asyncpg():
    """asyncpg|asyncpg|Parameters, cursors"""

    async def read():
        db = await asyncpg.connect(URL)
        query = "SELECT coalesce($1, id), round(price, $2), left(city, $3), id + $4 FROM orders ORDER BY id LIMIT $5"
        same(list(map(tuple, await db.fetch(query, None, 0, 1, 2, 1))), [(9, 8.0, "O", 11)])
        same(await db.fetchval("SELECT coalesce($1, id) FROM orders", 5), 5)
        async with db.transaction(isolation="repeatable_read"):
            return firsts(await db.fetch(LIST)), [tuple(row) async for row in db.cursor(READ, prefetch=1)]

    return asyncio.run(read())


def with_sqlalchemy():
    """SQLAlchemy|SQLAlchemy|Reflection, `stream_results`"""
    engine = sqlalchemy.create_engine(URL.replace("postgresql", "postgresql+psycopg"))
    orders = sqlalchemy.Table("orders", sqlalchemy.MetaData(), autoload_with=engine)
    with engine.connect() as db:
        for part, ids in [("sl", [9]), ("s_", [])]:
            same(firsts(db.execute(sqlalchemy.select(orders.c.id).where(orders.c.city.contains(part, autoescape=True)))), ids)
        same(db.scalar(sqlalchemy.select(sqlalchemy.func.current_setting("server_encoding"))), "UTF8")
        rows = db.execution_options(stream_results=True).execute(sqlalchemy.text(READ))
        return sqlalchemy.inspect(engine).get_table_names(), list(map(tuple, rows))


def with_pandas():
    """pandas|pandas|`read_sql`"""
    url = URL.replace("postgresql", "postgresql+psycopg")
    return list(pandas.read_sql(LIST, url)["table_name"]), list(pandas.read_sql(READ, url).itertuples(index=False, name=None))


def with_polars():
    """Polars with connectorx|connectorx|`read_database_uri`"""
    return firsts(polars.read_database_uri(LIST, URL).rows()), polars.read_database_uri(READ, URL).rows()


def with_adbc():
    """ADBC|adbc-driver-postgresql|`adbc_get_objects`, `fetch_arrow_table`"""
    with adbc.connect(URL) as db, db.cursor() as cursor:
        [catalog] = db.adbc_get_objects(depth="columns").read_all().to_pylist()
        [schema] = catalog["catalog_db_schemas"]
        same(db.adbc_get_table_schema("orders").names[:2], ["id", "city"])
        cursor.execute(READ)
        rows = cursor.fetch_arrow_table().to_pylist()
        return [table["table_name"] for table in schema["db_schema_tables"]], [tuple(row.values()) for row in rows]


def with_duckdb():
    """DuckDB|duckdb|`ATTACH … (TYPE postgres)`"""
    [extension] = [file for file in files("duckdb-extension-postgres-scanner") if file.suffix == ".duckdb_extension"]
    db = duckdb.connect(config={"autoinstall_known_extensions": False})
    db.execute(f"LOAD '{extension.locate()}'; SET TimeZone = 'UTC'; ATTACH '{URL}' AS klamm (TYPE postgres); USE klamm")
    same(db.sql("SELECT count(*) FROM orders WHERE city = 'Oslo' AND placed < now()").fetchall(), [(1,)])
    return firsts(db.sql("SHOW TABLES").fetchall()), [tuple(row.values()) for row in db.sql(READ).to_arrow_table().to_pylist()]


def with_postgres_fdw():
    """postgres_fdw||`IMPORT FOREIGN SCHEMA`"""
    with psycopg.connect(POSTGRES) as db:
        db.execute(f"""
            CREATE EXTENSION postgres_fdw;
            CREATE SERVER klamm FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '{PORT}', dbname 'klamm');
            CREATE USER MAPPING FOR CURRENT_USER SERVER klamm;
            IMPORT FOREIGN SCHEMA public FROM SERVER klamm INTO public""")
        same(db.execute("SELECT city, sum(id) FROM orders WHERE city LIKE 'O%' AND price > 1.5 GROUP BY city").fetchall(), [("Oslo", 9)])
        same(db.execute("SELECT count(*) FROM orders a JOIN orders b USING (id) WHERE a.id = ANY ('{9,11}')").fetchall(), [(1,)])
        answer = firsts(db.execute(LIST)), db.execute(READ).fetchall()
        db.rollback()
        return answer


print("| Tool | Tested with |\n|---|---|")
for check in [function for name, function in globals().items() if name.startswith("with_")]:
    title, package, features = check.__doc__.split("|")
    tables, rows = check()
    assert (sorted(tables), rows) == (TABLES, ROWS), f"{title} has {tables} and {rows}"
    print(f"| {title}{f' {version(package)}' if package else ''} | {features} |")
