//! A change has the key that its table had when it was made, or the task fails.

use klamm_connect::java;

use super::*;

const TENANTS: &str = "CREATE TABLE t (tenant int, id int, PRIMARY KEY (tenant, id)); INSERT INTO t VALUES (1, 7), (2, 7)";
const FULL: &str = "ALTER TABLE t REPLICA IDENTITY FULL";
const NARROW: &str =
    "DELETE FROM t WHERE tenant = 2; ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id)";

/// A task that has read the snapshot of these tables.
async fn started(server: &PostgreSql, tables: &str) -> Task {
    server.sql(tables);
    let keys = [("tombstones.on.delete", "false"), ("max.batch.size", "1")];
    let mut task = Task::new(server, &keys);
    while task.is_in_snapshot() {
        task.step().await;
    }
    task
}

async fn next_key(task: &mut Task) -> String {
    task.read(task.records.len() + 1).await;
    java::to_string(&task.records.last().unwrap().key.value).unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_delete_has_the_primary_key_of_its_time() {
    let server = PostgreSql::start();
    let mut task = started(&server, TENANTS).await;
    server.sql(NARROW);
    assert_eq!(next_key(&mut task).await, "Struct{tenant=2,id=7}");
    server.sql("DELETE FROM t; ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (tenant, id)");
    assert_eq!(next_key(&mut task).await, "Struct{id=7}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_renamed_key_column_is_found_unless_that_is_ambiguous() {
    let server = PostgreSql::start();
    let mut task = started(&server, &format!("{TENANTS}; {FULL}")).await;
    server.sql("DELETE FROM t WHERE tenant = 2; ALTER TABLE t RENAME id TO number");
    assert_eq!(next_key(&mut task).await, "Struct{tenant=2,id=7}");
    server.sql("DELETE FROM t; ALTER TABLE t RENAME tenant TO a; ALTER TABLE t RENAME number TO b");
    task.assert_fails("lacks the key column a").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_delete_of_a_whole_row_doesnt_get_a_newer_key() {
    let server = PostgreSql::start();
    let mut task = started(&server, &format!("{TENANTS}; {FULL}")).await;
    server.sql(&format!("BEGIN; {NARROW}; COMMIT"));
    task.assert_fails("older than its key").await;
    task.set("message.key.columns", "public.t:tenant,id");
    assert_eq!(next_key(&mut task).await, "Struct{tenant=2,id=7}");

    // Neither a new index for the same key nor a new table is in doubt.
    task.config.remove("message.key.columns");
    task.stop();
    server.sql("DELETE FROM t; REINDEX TABLE CONCURRENTLY t");
    assert_eq!(next_key(&mut task).await, "Struct{id=7}");
    server.sql(&format!(
        "BEGIN; DROP TABLE t; {TENANTS}; {FULL}; DELETE FROM t; COMMIT"
    ));
    task.read(8).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_key_doesnt_lose_its_generated_column() {
    let server = PostgreSql::start();
    let table = "CREATE TABLE t (a int, b int, g int GENERATED ALWAYS AS (b * 2) STORED, PRIMARY KEY (a, g))";
    let mut task = started(&server, table).await;
    server.sql("INSERT INTO t VALUES (1, 2)");
    task.assert_fails("lacks the key column g").await;
    task.set("message.key.columns", "public.t:b,g");
    task.assert_fails("lacks the key column g").await;
    task.set("message.key.columns", "public.t:a,b");
    assert_eq!(next_key(&mut task).await, "Struct{a=1,b=2}");
}

const DROP_KEY: &str = "ALTER TABLE t DROP CONSTRAINT t_pkey";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dropped_table_keeps_its_key_until_its_changes_are_read() {
    let server = PostgreSql::start();
    let mut task = started(&server, &format!("{TENANTS}; {FULL}")).await;
    server.sql("DELETE FROM t WHERE tenant = 2; INSERT INTO t VALUES (3, 7); DROP TABLE t");
    for key in ["Struct{tenant=2,id=7}", "Struct{tenant=3,id=7}"] {
        task.stop();
        assert_eq!(next_key(&mut task).await, key);
    }
    server.sql("CREATE TABLE other (id int PRIMARY KEY); INSERT INTO other VALUES (1)");
    server.sql("INSERT INTO other VALUES (2)");
    task.read(6).await;
    task.stop();
    task.step().await;
    let keys = task.offsets[0].1["row_keys"].as_str().unwrap();
    assert!(keys.ends_with(",[]]"), "{keys}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_table_that_was_never_seen_needs_a_configured_key() {
    let server = PostgreSql::start();
    let mut task = started(&server, "SELECT").await;
    server.sql(&format!(
        "CREATE TABLE t (id int PRIMARY KEY); {FULL}; INSERT INTO t VALUES (1); DROP TABLE t"
    ));
    task.assert_fails("before the task saw its key").await;
    task.set("message.key.columns", "public.t:id");
    assert_eq!(next_key(&mut task).await, "Struct{id=1}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dropped_key_serves_the_rows_that_had_it() {
    let server = PostgreSql::start();
    let mut task = started(&server, &format!("{TENANTS}; {FULL}")).await;
    server.sql(&format!("DELETE FROM t WHERE tenant = 2; {DROP_KEY}"));
    assert_eq!(next_key(&mut task).await, "Struct{tenant=2,id=7}");
    server.sql("INSERT INTO t VALUES (1, 7)");
    task.read(4).await;
    assert_eq!(task.records[3].key.value, Value::Null);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_row_gets_a_dropped_key_only_if_that_was_seen_later() {
    let server = PostgreSql::start();
    let mut task = started(&server, &format!("{TENANTS}; {FULL}")).await;
    server.sql("INSERT INTO t VALUES (3, 7), (4, 7)");
    task.stop();
    next_key(&mut task).await;
    task.stop();
    server.sql(&format!("{DROP_KEY}; INSERT INTO t VALUES (1, 7)"));
    assert_eq!(next_key(&mut task).await, "Struct{tenant=4,id=7}");
    task.assert_fails("after its key was dropped").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_delete_doesnt_get_the_key_of_a_transaction_that_began_earlier() {
    let server = PostgreSql::start();
    let mut task = started(&server, &format!("{TENANTS}; {FULL}")).await;
    let mut migration = connect(&server).await;
    let begin = "BEGIN; SELECT txid_current()";
    migration.query(begin).await.unwrap();
    server.sql("DELETE FROM t WHERE tenant = 2");
    let narrow = format!("{DROP_KEY}, ADD PRIMARY KEY (id); COMMIT");
    migration.query(&narrow).await.unwrap();
    task.assert_fails("older than its key").await;
    // As in an offset from Debezium.
    task.offsets[0].1.remove("row_keys");
    task.assert_fails("older than its key").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_unique_index_may_be_rebuilt_but_not_replaced() {
    const INDEX: &str = "CREATE UNIQUE INDEX i ON t (id)";
    let server = PostgreSql::start();
    let table = format!("CREATE TABLE t AS SELECT generate_series(1, 2) AS id; {INDEX}; {FULL}");
    let mut task = started(&server, &table).await;
    server.sql("DELETE FROM t WHERE id = 1; REINDEX TABLE CONCURRENTLY t");
    assert_eq!(next_key(&mut task).await, "Struct{id=1}");
    server.sql(&format!("DROP INDEX i; DELETE FROM t; {INDEX}"));
    task.assert_fails("older than its key").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_old_key_isnt_in_doubt_when_the_identity_becomes_full() {
    let server = PostgreSql::start();
    let mut task = started(&server, &format!("{TENANTS}; {NARROW}")).await;
    server.sql(&format!("{FULL}; DELETE FROM t"));
    assert_eq!(next_key(&mut task).await, "Struct{id=7}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_index_whose_values_rows_may_share_is_no_key() {
    let server = PostgreSql::start();
    let partial = "CREATE UNIQUE INDEX ON t (id) WHERE id > 7";
    let table = format!("CREATE TABLE t AS SELECT 7 AS id UNION ALL SELECT 7; {partial}; {FULL}");
    server.sql(&table);
    let invalid = "CREATE UNIQUE INDEX CONCURRENTLY ON t (id)";
    assert!(connect(&server).await.query(invalid).await.is_err());
    let mut task = started(&server, "SELECT").await;
    server.sql("INSERT INTO t VALUES (7)");
    task.read(3).await;
    assert!(task.records.iter().all(|it| it.key.value == Value::Null));
}
