//! The sink, called directly, with a real PostgreSQL.

mod configs;
mod deferred;
mod events;
mod exactly_once;
mod rows;
mod values;

use std::sync::Arc;

use klamm_connect::{Data, Schema, Type, Value};

use super::*;
use crate::postgres::server::PostgreSql;
use crate::sink_fixtures::{Reports, config, context, partition, record_at, row};

const UPSERT: &str = "insert.mode=upsert pk.mode=record_key pk.fields=id delete.enabled=true";

fn settings(port: u16, changes: &str) -> Settings {
    let (user, password) = (PostgreSql::USER, PostgreSql::PASSWORD);
    let text = format!(
        "connection.url=jdbc:postgresql://127.0.0.1:{port}/postgres connection.user={user} \
         connection.password={password} {changes}"
    );
    SINK.plugin.settings(&config(&text)).unwrap()
}

/// A task that has been given partition 0 of the topic `t`, and where it starts.
async fn open(
    server: &PostgreSql,
    changes: &str,
    context: TaskContext,
) -> (PostgresSink, Option<i64>) {
    let mut sink = PostgresSink::start(&settings(server.port(), changes), context)
        .await
        .unwrap();
    let positions = sink.open(&[partition("t", 0)]).await.unwrap();
    (sink, positions.into_values().next())
}

/// Writes the records at the offsets from 0, with a task that tolerates errors.
async fn write(
    server: &PostgreSql,
    changes: &str,
    records: impl IntoIterator<Item = Record>,
) -> Arc<Reports> {
    let reports = Arc::<Reports>::default();
    let (mut sink, _) = open(server, changes, reports.context()).await;
    let numbered = records.into_iter().zip(0..).map(|(mut record, offset)| {
        record.origin.as_mut().unwrap().offset = offset;
        record
    });
    sink.put(numbered.collect()).await.unwrap();
    reports
}

/// A record for a table, as if a transform had routed it there.
fn to(table: &str, id: i32, value: impl Into<Data>) -> Record {
    let mut record = record_at(&partition("t", 0), id.into(), value);
    record.topic = table.into();
    record.with_key(Data::new(&Schema::of(Type::Int32), id))
}

/// A record with the fields `id` and `note`.
fn note(table: &str, id: i32, note: &str) -> Record {
    to(
        table,
        id,
        row([
            ("id", Schema::of(Type::Int32), id.into()),
            ("note", text(), note.into()),
        ]),
    )
}

fn tombstone(table: &str, id: i32) -> Record {
    to(table, id, Data::default())
}

fn text() -> Schema {
    Schema::of(Type::String).optional()
}

/// The rows of a table in one line.
fn rows(server: &PostgreSql, table: &str) -> String {
    server
        .sql(&format!("SELECT * FROM {table} ORDER BY 1"))
        .replace('\n', " ")
}
