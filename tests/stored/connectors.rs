//! A source that reads a file into a topic, a sink that writes the topic to another file, and a paused connector.

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use klamm_harness::connect::{STRING_CONVERTER, append};
use klamm_harness::eventually;
use serde_json::{Value, json};

use crate::Subject;
use crate::fixture::Release;
use crate::server::{DATA, Server};

pub const SUBJECT: Subject = Subject {
    since: Release(0, 3, 0),
    write,
    check,
    resume,
};

const TOPIC: &str = "lines";
/// They are more than 64 KiB, so that the source recognises the copy of its file by the content.
const LINES: usize = 70;

fn lines(numbers: Range<usize>) -> Vec<String> {
    numbers.map(|number| format!("{number:-<1000}")).collect()
}

fn text(numbers: Range<usize>) -> String {
    lines(numbers).join("\n") + "\n"
}

fn file(server: &Server, name: &str) -> PathBuf {
    server.directory.join(DATA).join("files").join(name)
}

/// Each connector is named after its file.
fn configs() -> [(&'static str, Value); 3] {
    let connectors = [
        ("input", "FileStreamSource", "topic"),
        ("output", "FileStreamSink", "topics"),
        ("paused", "FileStreamSink", "topics"),
    ];
    connectors.map(|(name, class, topic_key)| {
        let config = json!({
            "name": name,
            "connector.class": class,
            "file": name,
            topic_key: TOPIC,
            "value.converter": STRING_CONVERTER,
        });
        (name, config)
    })
}

/// The connector's only offset, or null.
fn offset(server: &Server, name: &str) -> Value {
    let path = format!("/connectors/{name}/offsets");
    let answer = server.connect().ok("GET", &path, &Value::Null);
    answer["offsets"][0]["offset"].clone()
}

fn write(server: &Server) {
    let connect = server.connect();
    server.create_topic(TOPIC, 1, &[]);
    append(file(server, "input"), text(0..LINES));
    for (name, config) in configs() {
        connect.start(name, &config);
    }
    assert_eq!(connect.await_texts(TOPIC, LINES), lines(0..LINES));
    let last_record = server.raw().read_stable(TOPIC, 0).committed[LINES - 1].0;
    for sink in ["output", "paused"] {
        eventually("the sink has committed all records", || {
            offset(server, sink)["kafka_offset"].as_i64() > Some(last_record)
        });
    }
    connect.act("paused", "pause");
    connect.await_tasks("paused", "PAUSED");
}

fn check(server: &Server) {
    let connect = server.connect();
    for (name, config) in configs() {
        let path = format!("/connectors/{name}/config");
        assert_eq!(connect.ok("GET", &path, &Value::Null), config);
    }
    assert_eq!(offset(server, "input")["position"], text(0..LINES).len());
    assert_eq!(connect.await_texts(TOPIC, LINES), lines(0..LINES));
}

fn resume(server: &Server) {
    let (connect, all) = (server.connect(), 0..LINES + 1);
    connect.await_tasks("paused", "PAUSED");
    connect.act("paused", "resume");
    append(file(server, "input"), text(LINES..all.end));
    assert_eq!(connect.await_texts(TOPIC, all.end), lines(all.clone()));
    for sink in ["output", "paused"] {
        let written = || fs::read_to_string(file(server, sink)).unwrap();
        eventually("the sink has written the new line", || {
            written().ends_with(&text(LINES..all.end))
        });
        assert!(written() == text(all.clone()), "{sink} has other lines");
    }
}
