//! Each writer against each reader. Every topic gets the same row twice, before and after a compatible change of its schema.

mod readers;
mod sinks;
mod writers;

use serde_json::Value;

use crate::postgresql::PostgreSql;
use crate::server::Server;

const ROW: [(&str, &str); 8] = [
    ("id", "1"),
    ("big", "9007199254740993"),
    ("price", "-19.99"),
    ("due", "1969-12-31"),
    ("placed", "2026-07-01 02:00:00.25"),
    ("ratio", "0.1"),
    ("is_paid", "true"),
    ("name", "Zoë"),
];

/// What one writer has written.
struct Topic {
    name: String,
    /// The class with which a sink reads it.
    converter: &'static str,
}

/// The rows that a reader has found in each topic.
type Found = Vec<Vec<Value>>;

/// Without what differs between the notations of one value.
fn normalized(cell: &Value) -> String {
    let text = cell
        .as_str()
        .map_or(cell.to_string(), String::from)
        .replace('T', " ");
    let text = ["Decimal ", "date ", "datetime "]
        .iter()
        .fold(&*text, |text, it| text.trim_start_matches(it));
    let text = text.trim_end_matches("+00:00").trim_end_matches('Z');
    text.trim_end_matches(|it| it == '0' && text.contains('.'))
        .into()
}

#[test]
#[ignore = "needs PostgreSQL, MinIO, confluent-kafka for Python, and `cargo build -p klamm-sql`"]
fn each_reader_finds_what_each_writer_has_written() {
    let (server, database) = (Server::start(), PostgreSql::start());
    let _worker = server.worker("state");
    let topics = writers::write_all(&server, &database);
    let each = |read: fn(&Server, &str) -> Vec<Value>| {
        Found::from_iter(topics.iter().map(|it| read(&server, &it.name)))
    };
    let mut wrong = Vec::new();
    for (reader, found) in [
        ("consume", each(readers::consume)),
        ("a filter", each(readers::filter)),
        ("the console", each(readers::console)),
        ("a query", each(readers::query)),
        (
            "a continuous query",
            readers::continuous_query(&server, &topics),
        ),
        (
            "the PostgreSQL sink",
            sinks::postgres(&server, &database, &topics),
        ),
        ("the S3 sink", sinks::parquet(&server, &topics)),
        ("the HTTP sink", sinks::http(&server, &topics)),
    ] {
        let is_right = |row: &Value| {
            ROW.iter()
                .all(|(name, value)| normalized(&row[name]) == *value)
        };
        for (Topic { name, .. }, rows) in topics.iter().zip(found) {
            if rows.len() != 2 || !rows.iter().all(is_right) {
                wrong.push(format!("in {name}, {reader} finds {}", Value::from(rows)));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
