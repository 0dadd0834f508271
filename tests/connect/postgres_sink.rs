//! The PostgreSQL sink on real brokers.

use std::process::Command;

use klamm_client::ProducerRecord;
use klamm_harness::{Cluster, Connect, Node, binary, eventually};
use klamm_model::BrokerId;
use serde_json::{Value, json};

use crate::postgresql_server::{PostgreSql, repository_file};

const PARTITIONS: i32 = 3;
const ROUND: i32 = 600;

fn url(database: &PostgreSql) -> String {
    format!("jdbc:postgresql://127.0.0.1:{}/postgres", database.port())
}

fn produce(connect: &Connect, round: i32) {
    let schema = json!({ "type": "struct", "fields": [{ "field": "n", "type": "int32" }] });
    let value = |n| json!({ "schema": schema, "payload": { "n": n } }).to_string();
    let values: Vec<_> = (round * ROUND..(round + 1) * ROUND)
        .map(|n| (n, value(n)))
        .collect();
    let records = values.iter().map(|(n, value)| {
        ProducerRecord::to("numbers")
            .partition(n % PARTITIONS)
            .value(value.as_bytes())
    });
    connect.produce_records(records);
}

/// The table has no key, so a record that is written twice shows.
#[test]
#[ignore = "needs PostgreSQL"]
fn each_record_is_one_row_or_a_dead_letter_through_kills() {
    let (mut cluster, mut database) = (Cluster::start().when_active(), PostgreSql::start());
    // The default slows the tasks down, so that the faults strike while they write.
    database
        .sql("CREATE TABLE numbers (n int CHECK (n <> 700), pause text DEFAULT pg_sleep(0.001))");
    let connect = Connect::of_cluster(&cluster);
    connect.create_topic("numbers", PARTITIONS);
    connect.create_topic("refused", 1);
    let config = json!({
        "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
        "topics": "numbers",
        "tasks.max": "2",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "connection.url": url(&database),
        "connection.user": PostgreSql::USER,
        "connection.password": PostgreSql::PASSWORD,
        "batch.size": "10",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "refused",
    });
    connect.start("rows", &config);
    let await_rows = |database: &PostgreSql, count: i32| {
        let query = format!("SELECT count(DISTINCT n) >= {count} FROM numbers");
        eventually("the rows arrive", || database.sql(&query) == "t");
    };

    let tasks = connect.await_tasks("rows", "RUNNING");
    let worker = tasks[0]["worker_id"].as_str().unwrap();
    let victim = BrokerId(worker.trim_start_matches("node-").parse().unwrap());
    produce(&connect, 0);
    await_rows(&database, 1);
    cluster.node(victim).kill();
    await_rows(&database, ROUND);
    cluster.node(victim).restart();

    produce(&connect, 1);
    await_rows(&database, ROUND + 1);
    database.kill();
    database.restart();
    await_rows(&database, 2 * ROUND - 1);

    assert_eq!(
        database.sql("SELECT count(*) FROM numbers"),
        (2 * ROUND - 1).to_string()
    );
    let letters = connect.await_records("refused", 1);
    assert!(
        letters
            .iter()
            .all(|letter| letter.json()["payload"]["n"] == 700)
    );

    // A reset reaches the offsets in the database.
    connect.act("rows", "stop");
    eventually("the offsets are reset", || {
        connect
            .request("DELETE", "/connectors/rows/offsets", &json!(null))
            .0
            == 200
    });
    database.sql("TRUNCATE numbers");
    connect.act("rows", "resume");
    await_rows(&database, 2 * ROUND - 1);
}

/// Types and values. Those at the end are large enough to be stored apart from their row.
#[rustfmt::skip]
const COLUMNS: &[(&str, &str)] = &[
    ("boolean", "true"), ("smallint", "-1"), ("bigint", "9223372036854775807"), ("real", "0.1"), ("float8", "'NaN'"),
    ("numeric(10, 2)", "-0.5"), ("money", "12.34"), ("char(3)", "'a'"), ("bit(1)", "'1'"), ("bit(12)", "'000100000001'"),
    ("date", "'0044-03-15 BC'"), ("date", "'infinity'"), ("date", "'-infinity'"), ("time", "'24:00'"),
    ("time(3)", "'01:02:03.004'"), ("timetz", "'01:02+00'"), ("timestamp", "'10000-01-01 00:00:00.000001'"),
    ("timestamp", "'infinity'"), ("timestamp(0)", "'-infinity'"), ("timestamptz", "'0001-01-01 00:00+01 BC'"),
    ("timestamptz", "'infinity'"), ("interval", "'1 year -2 days -00:00:00.5'"), ("uuid", "md5('a')::uuid"),
    ("inet", "'10.0.0.1/8'"), ("int4range", "'[1,5)'"), ("point", "'(1.5,-2)'"), ("mood", "'glad'"),
    ("text", "repeat('ä', 3000)"), ("bytea", "repeat('b', 3000)::bytea"), ("xml", "repeat('<a/>', 1000)::xml"),
    ("json", "to_json(repeat('j', 3000))"), ("jsonb", "to_jsonb(repeat('j', 3000))"),
    ("hstore", "hstore('k', repeat('h', 3000))"), ("numeric", "repeat('7', 9000)::numeric"),
    ("numeric(1000, 1)", "repeat('7', 999)::numeric"), ("text[]", "array_fill('a,\"'::text, '{900}')"),
    ("int[]", "array_fill(1, '{900}')"), ("float8[]", "array_fill(0.1, '{900}')"),
    ("numeric(3, 1)[]", "array_fill(0.1, '{900}')"), ("uuid[]", "array_fill(md5('a')::uuid, '{900}')"),
    ("date[]", "array_fill('2026-01-02'::date, '{900}')"), ("timestamp[]", "array_fill('2026-01-02'::timestamp, '{900}')"),
];

#[test]
#[ignore = "needs PostgreSQL"]
fn a_follower_keeps_each_type_and_the_large_values_that_an_update_leaves_out() {
    let (node, database) = (Node::start(), PostgreSql::start());
    let list = |item: fn(usize, &str, &str) -> String| {
        let items = COLUMNS
            .iter()
            .enumerate()
            .map(|(index, (kind, value))| item(index, kind, value));
        items.collect::<Vec<_>>().join(", ")
    };
    let (columns, values) = (
        list(|index, kind, _| format!("c{index} {kind}")),
        list(|_, _, value| value.into()),
    );
    database.sql(&format!(
        "CREATE EXTENSION hstore; CREATE TYPE mood AS ENUM ('glad');
         CREATE TABLE orders (id int PRIMARY KEY, version int, {columns});
         SELECT format('ALTER TABLE orders ALTER %I SET STORAGE EXTERNAL', attname)
             FROM pg_attribute
             WHERE attrelid = 'orders'::regclass AND attlen < 0 \\gexec
         CREATE TABLE copy (LIKE orders INCLUDING INDEXES);
         INSERT INTO orders VALUES (1, 1, {values})"
    ));
    let example = |file: &str| -> Value {
        let text = std::fs::read(repository_file(&format!("examples/postgres/{file}"))).unwrap();
        serde_json::from_slice(&text).unwrap()
    };
    let (mut source, mut sink) = (example("source.json"), example("sink.json"));
    source["database.port"] = database.port().to_string().into();
    source["database.dbname"] = "postgres".into();
    source["interval.handling.mode"] = "string".into();
    sink["connection.url"] = url(&database).into();
    sink["table.name.format"] = "copy".into();
    let connect = Connect::of(&node);
    connect.create_topic("shop.public.orders", 1);
    connect.start("orders-source", &source);
    connect.start("orders-sink", &sink);

    let changes = format!(
        "INSERT INTO orders VALUES (2, 1, {values}); INSERT INTO orders VALUES (3); UPDATE orders SET version = 2"
    );
    for (sql, versions) in [("", "1"), (&changes, "6")] {
        database.sql(sql);
        eventually("the copy has the changes", || {
            connect.await_tasks("orders-sink", "RUNNING");
            database.sql("SELECT sum(version) FROM copy") == versions
        });
        let [original, copy] =
            ["orders", "copy"].map(|it| database.sql(&format!("SELECT * FROM {it} ORDER BY id")));
        for (original, copy) in original.split('|').zip(copy.split('|')) {
            assert!(original == copy, "{original:.80} has become {copy:.80}");
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn one_table_follows_another_in_the_example() {
    let mut example = Command::new(repository_file("examples/postgres/run"));
    let output = example
        .arg("--faults")
        .env("KLAMM", binary::path())
        .output()
        .unwrap();
    let [said, errors] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{said}{errors}");
    assert_eq!(said.matches("ok: ").count(), 4, "{said}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn avros_logical_types_arrive_in_old_and_new_columns_through_a_url_with_a_password() {
    let (node, database) = (Node::start(), PostgreSql::start());
    database.sql("CREATE TABLE times (a timestamptz, b money)");
    let connect = Connect::of(&node);
    connect.create_topic("times", 1);
    let long = |name| json!({ "type": "long", "logicalType": name });
    let decimal = json!({ "type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 2 });
    // Each is 1 in its unit, in the second branch of a union.
    let columns: [(_, _, &[u8]); 6] = [
        ("a", long("timestamp-micros"), &[2, 2]),
        ("b", decimal.clone(), &[2, 2, 1]),
        ("c", decimal, &[2, 2, 1]),
        ("d", long("timestamp-micros"), &[2, 2]),
        ("e", long("time-micros"), &[2, 2]),
        ("f", long("local-timestamp-millis"), &[2, 2]),
    ];
    let fields = columns
        .each_ref()
        .map(|(name, kind, _)| json!({ "name": name, "type": ["null", kind] }));
    let schema = json!({ "type": "record", "name": "Row", "fields": fields }).to_string();
    let registered = connect.ok(
        "POST",
        "/subjects/times-value/versions",
        &json!({ "schema": schema }),
    );
    let id = (registered["id"].as_u64().unwrap() as u32).to_be_bytes();
    connect.produce(
        "times",
        [[&[0], &id[..], &columns.map(|it| it.2).concat()].concat()],
    );
    let (user, password) = (PostgreSql::USER, PostgreSql::PASSWORD);
    let config = json!({
        "connector.class": "JdbcSinkConnector",
        "topics": "times",
        "value.converter": "AvroConverter",
        "connection.url": format!("{}?user={user}&password={password}", url(&database)),
        "auto.evolve": "true",
        "db.timezone": "+01:00",
    });
    connect.start("times", &config);
    let rows = || database.sql("SET timezone = UTC; SELECT * FROM times");
    eventually("the row arrives", || !rows().is_empty());
    assert_eq!(
        rows(),
        "1970-01-01 00:00:00.000001+00|$0.01|0.01|1970-01-01 01:00:00.000001|00:00:00.000001|1970-01-01 00:00:00.001"
    );
    for path in ["?expand=info", "/times", "/times/config", "/times/tasks"] {
        let shown = connect
            .ok("GET", &format!("/connectors{path}"), &json!(null))
            .to_string();
        assert!(!shown.contains(password), "{shown}");
    }
}
