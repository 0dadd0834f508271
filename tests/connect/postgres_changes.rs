//! Debezium's connector for PostgreSQL, while the node and the database are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use klamm_client::ProducerRecord;
use klamm_harness::{Connect, Node, WAIT_MAX, eventually};
use serde_json::{Value, json};

use crate::postgresql_server::PostgreSql;

/// With their padding, far more than the sockets and the task's queue hold.
const ROWS: usize = 40_000;
/// Requests have a higher priority than the task, and would starve it.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Each update adds 1 to `version`, so that one that is lost or doubled shows.
const APPLICATION: &str = "
    DO $$ DECLARE chosen int; BEGIN LOOP
        chosen := random() * 20000;
        UPDATE items SET version = version + 1 WHERE id IN (chosen, 40000 - chosen);
        UPDATE items SET id = -id WHERE id = chosen + 1 AND NOT EXISTS (SELECT FROM items WHERE id = -chosen - 1);
        DELETE FROM items WHERE id = chosen + 2;
        INSERT INTO items VALUES (chosen + 3, 0) ON CONFLICT DO NOTHING;
        COMMIT;
        PERFORM pg_sleep(0.01);
    END LOOP; END $$";

/// It runs until its session is ended.
fn start_application(server: &PostgreSql) -> Child {
    let mut psql = server.psql();
    psql.args(["--command", APPLICATION])
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

fn config(server: &PostgreSql) -> Value {
    json!({
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.hostname": "127.0.0.1", "database.port": server.port().to_string(), "database.dbname": "postgres",
        "database.user": PostgreSql::USER, "database.password": PostgreSql::PASSWORD,
        "plugin.name": "pgoutput", "topic.prefix": "db", "exactly.once.support": "required",
        "key.converter": "org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable": "false",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
    })
}

fn offset(connect: &Connect) -> Value {
    connect.ok("GET", "/connectors/db/offsets", &Value::Null)["offsets"][0]["offset"].clone()
}

/// A snapshot takes long on a slow machine, so each step toward the offset gets its own time.
fn await_offset(connect: &Connect, is_reached: impl Fn(&Value) -> bool) {
    let (mut current, deadline) = (offset(connect), Instant::now() + 10 * WAIT_MAX);
    while !is_reached(&current) {
        assert!(Instant::now() < deadline, "still at {current}");
        eventually(&format!("the offset is past {current}"), || {
            sleep(POLL_INTERVAL);
            let status = connect.status("db");
            assert_ne!(status["tasks"][0]["state"], "FAILED", "{status}");
            std::mem::replace(&mut current, offset(connect)) != current
        });
    }
}

/// Waits for rows of a snapshot that is newer than the committed offset.
fn await_next_snapshot(connect: &Connect) {
    let cursor = |offset: &Value| {
        offset["snapshot_cursor"]
            .as_str()
            .map(|it| it.parse::<Value>().unwrap()["key"].clone())
    };
    let last = offset(connect);
    await_offset(connect, |it| {
        it["lsn"] != last["lsn"] && cursor(it) != cursor(&last)
    });
}

/// Commits a transaction with many changes, and waits until a part of it is in the topic.
fn await_large_transaction(server: &PostgreSql, connect: &Connect) {
    let xid: u64 = server
        .sql(
            "BEGIN; LOCK items; UPDATE items SET version = version + 1 WHERE id > 28000; SELECT \
             txid_current(); COMMIT",
        )
        .parse()
        .unwrap();
    await_offset(connect, |it| it["txId"].as_u64() >= Some(xid));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn each_row_and_change_arrives_once_although_the_node_and_the_database_are_killed() {
    let mut server = PostgreSql::start();
    server.sql(&format!(
        "CREATE TABLE items (id int PRIMARY KEY, version int, padding text);
         INSERT INTO items SELECT id, 0, repeat('x', 400) FROM generate_series(1, {ROWS}) id"
    ));
    let mut node = Node::start_with(&[("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1")]);
    let connect = Connect::of(&node);
    connect.create_topic("db.public.items", 1);
    let mut application = start_application(&server);
    let mut kill_database = |server: &mut PostgreSql| {
        server.kill();
        server.restart();
        std::mem::replace(&mut application, start_application(server))
            .wait()
            .unwrap();
    };

    connect.start("db", &config(&server));
    await_next_snapshot(&connect);
    node.kill_and_restart();
    await_next_snapshot(&connect);
    kill_database(&mut server);
    await_offset(&connect, |it| it["snapshot"].is_null());
    await_large_transaction(&server, &connect);
    node.kill_and_restart();
    await_large_transaction(&server, &connect);
    kill_database(&mut server);
    await_large_transaction(&server, &connect);

    let end_application = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE '%DECLARE chosen%' AND pid <> pg_backend_pid()";
    while application.try_wait().unwrap().is_none() {
        server.sql(end_application);
    }
    server.sql("INSERT INTO items VALUES (1000000, 0)");
    let is_last = |key: &Option<Vec<u8>>| key.as_deref() == Some(br#"{"id":1000000}"#);
    let records = connect.read_until("db.public.items", |records| {
        records.last().is_some_and(|it| is_last(&it.key))
    });

    let (mut versions, mut snapshots) = (BTreeMap::new(), BTreeSet::new());
    for event in records
        .iter()
        .map(|it| it.json())
        .filter(|it| !it.is_null())
    {
        let number = |row: &str, column: &str| event[row][column].as_i64().unwrap();
        match event["op"].as_str().unwrap() {
            "d" => assert!(
                versions.remove(&number("before", "id")).is_some(),
                "{event}"
            ),
            operation => {
                let previous = versions.insert(number("after", "id"), number("after", "version"));
                assert_eq!(
                    previous,
                    (operation == "u").then(|| number("after", "version") - 1),
                    "{event}"
                );
                snapshots.extend((operation == "r").then(|| number("source", "lsn")));
            }
        }
    }
    assert!(
        snapshots.len() >= 3,
        "the snapshot wasn't interrupted twice"
    );
    let table = server.sql("SELECT id, version FROM items ORDER BY id");
    assert!(
        versions
            .iter()
            .map(|(id, version)| format!("{id}|{version}"))
            .eq(table.lines())
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_lost_slot_fails_the_task_until_its_offsets_are_reset() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE items (id int); INSERT INTO items VALUES (1)");
    let node = Node::start_with(&[("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1")]);
    let connect = Connect::of(&node);
    let (status, refusal) = connect.request("PUT", "/connectors/db/config", &config(&server));
    assert!(
        status == 400 && refusal.to_string().contains("replica identity"),
        "{refusal}"
    );

    server.sql("ALTER TABLE items ADD PRIMARY KEY (id)");
    connect.start("db", &config(&server));
    connect.await_records("db.public.items", 1);
    connect.act("db", "pause");
    connect.await_tasks("db", "PAUSED");
    eventually("the slot is free", || {
        server
            .sql("SELECT 1 FROM pg_replication_slots WHERE active")
            .is_empty()
    });
    server.sql("SELECT pg_drop_replication_slot('debezium'); INSERT INTO items VALUES (2)");
    connect.act("db", "resume");
    assert!(
        connect
            .await_failure("db")
            .contains("slot debezium doesn't exist")
    );

    for command in [
        &["stop", "db"][..],
        &["offsets", "db", "--reset"],
        &["resume", "db"],
    ] {
        let output = connect.klamm(&["connect"]).args(command).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let records = connect.await_records("db.public.items", 3);
    assert_eq!(
        Vec::from_iter(records.iter().map(|it| it.json()["after"]["id"].clone())),
        [1, 1, 2]
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_signal_in_a_topic_acts_once() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1), (2), (3)");
    let mut node = Node::start_with(&[("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1")]);
    let (connect, mut config) = (Connect::of(&node), config(&server));
    config["snapshot.mode"] = "no_data".into();
    config["signal.enabled.channels"] = "kafka".into();
    config["signal.poll.interval.ms"] = "20".into();
    connect.start("db", &config);
    connect.create_topic("db.public.items", 1);
    connect.create_topic("db-signal", 2);
    let signal = |key: &str, id: i32| {
        let data = json!({ "data-collections": ["public.items"], "additional-condition": format!("id = {id}") });
        let value = json!({ "type": "execute-snapshot", "data": data }).to_string();
        connect.produce_records([ProducerRecord::to("db-signal")
            .partition(id % 2)
            .key(key.as_bytes())
            .value(value.as_bytes())]);
    };
    signal("another", 3);
    signal("db", 1);
    connect.read_until("db.public.items", |records| !records.is_empty());
    node.kill_and_restart();
    signal("db", 2);
    let records = connect.read_until("db.public.items", |records| records.len() >= 2);
    let keys = Vec::from_iter(records.into_iter().filter_map(|it| it.key));
    assert_eq!(keys, [br#"{"id":1}"#, br#"{"id":2}"#]);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn null_stays_null_by_default_and_its_replacement_gets_a_warning() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE items (id int PRIMARY KEY, n int DEFAULT 5, m int NOT NULL DEFAULT 6);
         CREATE TABLE db_public_items (LIKE items INCLUDING ALL);
         INSERT INTO items VALUES (1, NULL, 0), (2, 0, 0)",
    );
    let node = Node::start_with(&[("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1")]);
    let (connect, mut named) = (Connect::of(&node), config(&server));
    named["table.include.list"] = "public.items".into();
    let mut unnamed = named.clone();
    unnamed
        .as_object_mut()
        .unwrap()
        .retain(|key, _| !key.contains("converter"));
    (named["topic.prefix"], named["snapshot.mode"]) = ("named".into(), "initial_only".into());
    connect.create_topic("db.public.items", 1);
    connect.start("db", &unnamed);
    connect.start("named", &named);
    let has_warned = |name| {
        connect
            .ok(
                "GET",
                &format!("/connectors/{name}/status?warnings=true"),
                &Value::Null,
            )
            .to_string()
            .contains("value.converter.replace.null.with.default=false")
    };
    eventually("the task warns", || has_warned("named"));
    let sink = json!({
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": "db.public.items",
        "connection.url": format!("jdbc:postgresql://127.0.0.1:{}/postgres", server.port()),
        "connection.username": PostgreSql::USER, "connection.password": PostgreSql::PASSWORD,
        "primary.key.mode": "record_key", "delete.enabled": "true",
    });
    connect.start("sink", &sink);
    let copy = || server.sql("SELECT * FROM db_public_items ORDER BY id");
    eventually("the rows are copied", || copy() == "1||0\n2|0|0");
    server.sql("DELETE FROM items WHERE id = 2");
    eventually("the row is deleted", || copy() == "1||0");
    assert!(!has_warned("db"));
}
