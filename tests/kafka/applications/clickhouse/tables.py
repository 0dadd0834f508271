"""tables.py BOOTSTRAP DIRECTORY COUNT: ClickHouse copies the topic `views` into a table, and from there to `views-copy`.

It prints the table and ends when that has COUNT rows. The directory keeps the tables between runs.
"""

import sys

from chdb.session import Session

bootstrap, directory, count = sys.argv[1:]
columns = "id UInt32, page String"
with Session(directory) as session:
    session.query(f"""
        CREATE DATABASE IF NOT EXISTS web;
        CREATE TABLE IF NOT EXISTS web.views ({columns}, partition UInt64, offset UInt64) ORDER BY id;
        CREATE TABLE IF NOT EXISTS web.source ({columns})
            ENGINE = Kafka('{bootstrap}', 'views', 'clickhouse', 'JSONEachRow') SETTINGS kafka_commit_on_select = 1;
        CREATE TABLE IF NOT EXISTS web.sink ({columns}) ENGINE = Kafka('{bootstrap}', 'views-copy', 'unused', 'JSONEachRow');
        CREATE MATERIALIZED VIEW IF NOT EXISTS web.writer TO web.sink AS SELECT id, page FROM web.views;
        SET stream_like_engine_allow_direct_select = 1;
    """)
    # chDB never starts a materialized view that reads a Kafka table. This query waits for records.
    while int(session.query("SELECT count() FROM web.views", "TSV").data()) < int(count):
        session.query("INSERT INTO web.views SELECT id, page, _partition, _offset FROM web.source")
    print(session.query("SELECT * FROM web.views ORDER BY id", "TSV").data(), end="")
