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
