//! Where Debezium would lose or misreport a value, and Klamm doesn't.

use klamm_connect::java;

use super::*;

/// The field `after` of the last record.
fn after(task: &Task) -> String {
    let record = task.records.last().unwrap();
    let Some(Value::Struct(row)) = record.value.value.get("after") else {
        panic!("{record:?}");
    };
    assert!(
        row.fields()
            .all(|(field, value)| field.schema.is_optional() || !value.is_null()),
        "{row:?}"
    );
    java::to_string(&row.clone().into()).unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_change_that_is_older_than_the_catalog_keeps_its_values() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE items (id int PRIMARY KEY, n int, label \
         name, moods mood[])",
    );
    let mut task = Task::new(&server, &[("max.batch.size", "1")]);
    task.step().await;
    task.stop();
    server.sql(
        "INSERT INTO items VALUES (1, NULL, 'x', '{sad,NULL}'); TRUNCATE items;
         ALTER TABLE items ALTER n SET NOT NULL;
         ALTER TYPE mood RENAME VALUE 'sad' TO 'blue';
         CREATE TYPE gone AS ENUM ('a'); CREATE TABLE dropped (id int PRIMARY KEY, kind gone);
         INSERT INTO dropped VALUES (2, 'a');
         DROP TABLE dropped; DROP TYPE gone",
    );
    task.read(1).await;
    assert_eq!(after(&task), "Struct{id=1,label=x,moods=[sad, null]}");
    let schema = format!("{:?}", task.records[0].value.schema);
    assert!(schema.contains("blue,sad"), "{schema}");
    task.read(2).await;
    assert_eq!(
        (after(&task), task.summary()),
        (
            "Struct{id=2,kind=a}".into(),
            vec!["c 1".into(), "c 2".into()]
        )
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn nothing_is_replaced_silently() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE items (id int PRIMARY KEY, code int NOT NULL UNIQUE,
             amount numeric NOT NULL, numbers float8[], odd pg_lsn);
         ALTER TABLE items ALTER numbers SET STORAGE EXTERNAL;
         ALTER TABLE items REPLICA IDENTITY USING INDEX items_code_key;
         INSERT INTO items VALUES (1, 1, 'NaN', array_fill(1, '{500}'))",
    );
    let mut task = Task::new(
        &server,
        &[
            ("event.converting.failure.handling.mode", "fail"),
            ("unavailable.value.placeholder", "AB"),
        ],
    );
    task.assert_fails("public.items.amount can't hold").await;
    task.set("event.converting.failure.handling.mode", "warn");
    task.read(1).await;
    assert!(!after(&task).contains("amount") && task.has_warned("replaced by null"));

    assert!(task.has_warned("public.items.odd is left out"));

    server.sql("UPDATE items SET code = 2");
    task.read(2).await;
    assert_eq!(after(&task), "Struct{id=1,code=2,numbers=[65.0, 66.0]}");

    server.sql("DELETE FROM items; INSERT INTO items VALUES (2, 2, 0)");
    task.assert_fails("has no usable key").await;
    task.set("event.processing.failure.handling.mode", "warn");
    task.read(3).await;
    assert!(task.has_warned("has no usable key"));
    assert_eq!(task.summary(), ["r 1", "u 1", "c 2"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unchanged_value_without_a_placeholder_doesnt_become_null() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE items (id int PRIMARY KEY, n int, flags bool[]);
         ALTER TABLE items ALTER flags SET STORAGE EXTERNAL;
         INSERT INTO items VALUES (1, 1, array_fill(true, '{9000}'))",
    );
    let mut task = Task::new(&server, &[]);
    task.step().await;
    server.sql("UPDATE items SET n = 2");
    task.assert_fails("public.items.flags").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn columns_are_masked_and_truncated_but_not_their_placeholders() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE t (id int PRIMARY KEY, card text, note text);
         ALTER TABLE t ALTER note SET STORAGE EXTERNAL;
         INSERT INTO t VALUES (1, '4111', repeat('ä', 9000))",
    );
    let mut task = Task::new(
        &server,
        &[
            ("column.mask.with.3.chars", "public.t.card"),
            ("column.truncate.to.2.chars", ".*"),
        ],
    );
    task.read(1).await;
    server.sql("UPDATE t SET card = NULL");
    task.read(2).await;
    for (record, note) in task
        .records
        .iter()
        .zip(["ää", "__debezium_unavailable_value"])
    {
        let row = record.value.value.get("after").unwrap();
        assert_eq!(
            ["card", "note"].map(|it| row.get(it).unwrap().as_str().unwrap()),
            ["***", note]
        );
    }
    let keys = [
        ("column.mask.with.3.chars", ".*"),
        ("snapshot.mode", "initial_only"),
    ];
    Task::new(&server, &keys)
        .assert_fails("public.t.id can't be masked")
        .await;
}
