//! Debezium's sink.

use klamm_connect::Struct;

use super::super::debezium::EventSink;
use super::*;

fn settings(port: u16, changes: &str) -> Settings {
    let (user, password) = (PostgreSql::USER, PostgreSql::PASSWORD);
    let text = format!(
        "connection.url=jdbc:postgresql://127.0.0.1:{port}/postgres connection.username={user} connection.password={password} \
         connection.pool.max_size=1 insert.mode=upsert primary.key.mode=record_key primary.key.fields=id {changes}"
    );
    DEBEZIUM_SINK.plugin.settings(&config(&text)).unwrap()
}

fn event(operation: &str, id: i32, after: Option<&str>) -> Record {
    let Data { schema, value } = note("", id, after.unwrap_or_default()).value;
    let envelope = row([
        ("op", text(), operation.into()),
        (
            "after",
            schema.unwrap().optional(),
            after.map(|_| value).into(),
        ),
    ]);
    let schema = envelope.schema().clone().with_name("db.Notes.Envelope");
    to("db.Notes", id, Struct::new(&schema, envelope.into_values()))
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn writes_change_events_and_plain_rows() {
    let (server, reports) = (PostgreSql::start(), Arc::<Reports>::default());
    let put = async |changes, records| {
        let mut sink = EventSink::start(&settings(server.port(), changes), reports.context())
            .await
            .unwrap();
        sink.open(&[partition("t", 0)]).await.unwrap();
        sink.put(records).await.unwrap();
    };
    put("", vec![event("r", 1, Some("a")), event("u", 2, None)]).await;
    reports.assert_rejected(&[(1, "schema.evolution is none"), (2, "after")]);
    let changes = vec![
        event("c", 1, Some("a")),
        event("u", 1, Some("b")),
        note("db.Notes", 2, "c"),
        event("d", 2, None),
        event("t", 3, None),
    ];
    put("schema.evolution=basic", changes).await;
    assert_eq!(rows(&server, "db_notes"), "1|b 2|c");
    assert_eq!(reports.warnings.lock().unwrap().len(), 2);
    put("delete.enabled=true", vec![event("d", 2, None)]).await;
    assert_eq!(rows(&server, "db_notes"), "1|b");
    reports.assert_rejected(&[]);

    for change in [
        "primary.key.mode=none",
        "collection.name.format=${source.table}",
        "field.include.list=t:id",
    ] {
        let errors =
            EventSink::validate(&settings(server.port(), change), &context().sandbox).await;
        assert!(change.starts_with(&errors[0].key), "{errors:?}");
    }
}
