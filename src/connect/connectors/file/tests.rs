//! Tests of both file connectors.

use bytes::Bytes;
use klamm_connect::{
    Data, Direction, Field, Positions, Properties, Record, Schema, Sink, Source, Struct,
    TaskContext, Type, Value,
};
use serde_json::json;

use super::{SINK, SOURCE};
use crate::logs::tests::{Home, settings};

const FILE: &str = "./in [1].txt";

fn properties(json: serde_json::Value) -> Properties {
    serde_json::from_value(json).unwrap()
}

async fn source(home: &Home, offset: Option<Properties>) -> Box<dyn Source> {
    let Direction::Source(factory) = SOURCE.direction else {
        unreachable!()
    };
    let settings = settings(
        &SOURCE,
        &[("file", FILE), ("topic", "t"), ("scan.interval.ms", "1")],
    );
    let offsets = Vec::from_iter(offset.map(|it| (properties(json!({ "filename": FILE })), it)));
    factory
        .start(&settings, offsets, TaskContext::new("c", home.sandbox()))
        .await
        .unwrap()
}

/// Expects these lines, and returns the offset after them.
async fn expect(source: &mut Box<dyn Source>, expected: &[&str]) -> Properties {
    let mut lines = Vec::new();
    loop {
        let poll = tokio::time::timeout(std::time::Duration::from_secs(60), source.poll());
        let mut batch = poll.await.expect("a batch arrives").unwrap();
        lines.extend(
            batch
                .records
                .iter()
                .map(|it| it.value.value.as_str().unwrap().to_owned()),
        );
        if lines.len() >= expected.len() {
            assert_eq!(lines, expected);
            return batch.offsets.remove(0).1.unwrap();
        }
    }
}

#[tokio::test]
async fn records_and_offsets_are_those_of_java() {
    let home = Home::new();
    let mut source = source(&home, None).await;
    home.write(FILE, "one\r\n\ntwo\rthree\n");
    let batch = source.poll().await.unwrap();
    let string = Schema::of(Type::String);
    for (record, line) in batch.records.iter().zip(["one", "", "two", "three"]) {
        assert_eq!((&*record.topic, &record.key), ("t", &Data::default()));
        assert_eq!(record.value, Data::new(&string, line));
        assert!(record.timestamp.is_some() && record.headers.is_empty());
    }
    let (partition, offset) = &batch.offsets[0];
    assert_eq!(
        (batch.records.len(), partition),
        (4, &properties(json!({ "filename": FILE })))
    );
    assert_eq!(offset.as_ref().unwrap()["position"], 16);
}

/// Java counts characters, but skips bytes.
#[tokio::test]
async fn a_position_of_java_loses_no_line_and_tears_none() {
    let home = Home::new();
    home.write(FILE, "one\ngröße\ntwo\n");
    for (position, expected) in [
        (4, &["größe", "two"][..]),
        (10, &["größe", "two"]),
        (99, &["one", "größe", "two"]),
    ] {
        let offset = properties(json!({ "position": position }));
        expect(&mut source(&home, Some(offset)).await, expected).await;
    }
}

#[tokio::test]
async fn a_file_that_was_replaced_while_the_task_was_down_is_read_whole() {
    let home = Home::new();
    home.write(FILE, "one\n");
    let offset = expect(&mut source(&home, None).await, &["one"]).await;
    home.append(FILE, "two\n");
    home.rename(FILE, "in [1].txt.1");
    home.write(FILE, "three\n");
    let mut offset = expect(&mut source(&home, Some(offset)).await, &["two", "three"]).await;
    assert_eq!(offset["position"], 6);
    home.write(FILE, "overwritten\nagain\n");
    offset = expect(
        &mut source(&home, Some(offset)).await,
        &["overwritten", "again"],
    )
    .await;

    offset.insert("position".into(), 12.into());
    expect(&mut source(&home, Some(offset)).await, &["again"]).await;
}

#[tokio::test]
async fn a_file_that_was_created_and_rotated_while_the_task_was_down_is_read() {
    let home = Home::new();
    let offset = expect(&mut source(&home, None).await, &[]).await;
    home.write("in [1].txt.1", "one\n");
    home.write(FILE, "two\n");
    expect(&mut source(&home, Some(offset)).await, &["one", "two"]).await;
}

async fn sink(home: &Home) -> Box<dyn Sink> {
    sink_task(home, 0).await
}

async fn sink_task(home: &Home, task: usize) -> Box<dyn Sink> {
    let Direction::Sink(factory) = SINK.direction else {
        unreachable!()
    };
    let mut context = TaskContext::new("c", home.sandbox());
    context.task = task;
    factory
        .start(&settings(&SINK, &[("file", "out.txt")]), context)
        .await
        .unwrap()
}

async fn put(sink: &mut Box<dyn Sink>, value: impl Into<Value>) {
    sink.put(vec![Record::new("t", Data::schemaless(value))])
        .await
        .unwrap();
    sink.flush(&mut Positions::new()).await.unwrap();
}

#[tokio::test]
async fn the_sink_writes_values_as_java_does_except_bytes() {
    let home = Home::new();
    let mut sink = sink(&home).await;
    let schema = Schema::of_struct([Field::new("id", Schema::of(Type::Int32))]);
    put(&mut sink, "größe").await;
    put(&mut sink, Value::Null).await;
    put(&mut sink, Struct::new(&schema, vec![7.into()])).await;
    put(&mut sink, Bytes::from("raw")).await;
    assert_eq!(
        home.read("out.txt"),
        "größe\nnull\nStruct{id=7}\nraw\n".as_bytes()
    );
}

#[tokio::test]
async fn the_sink_removes_a_line_that_it_has_torn_and_keeps_that_of_others() {
    let home = Home::new();
    home.write("out.txt", "a user's");
    let mut crashing = sink(&home).await;
    put(&mut crashing, "one").await;
    home.append("out.txt", "t".repeat(200_000));
    std::mem::forget(crashing);
    put(&mut sink(&home).await, "two").await;
    home.append("out.txt", "a user's");
    put(&mut sink(&home).await, "three").await;
    assert_eq!(
        home.read("out.txt"),
        b"a user's\none\ntwo\na user's\nthree\n"
    );
    assert_eq!(home.path("").read_dir().unwrap().count(), 1);
}

#[tokio::test]
async fn the_sink_follows_its_path_when_the_file_is_rotated() {
    let home = Home::new();
    let mut sink = sink(&home).await;
    put(&mut sink, "one").await;
    home.rename("out.txt", "out.txt.1");
    put(&mut sink, "two").await;
    assert_eq!(
        [home.read("out.txt.1"), home.read("out.txt")],
        [b"one\n", b"two\n"]
    );
}

#[tokio::test]
async fn a_task_that_was_added_after_a_crash_removes_the_torn_line() {
    let home = Home::new();
    std::mem::forget(sink(&home).await);
    home.append("out.txt", "on");
    put(&mut sink_task(&home, 1).await, "one").await;
    assert_eq!(home.read("out.txt"), b"one\n");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_sink_writes_again_if_the_file_is_removed_during_a_write() {
    use std::fs::{File, read_to_string};
    use std::os::unix::fs::MetadataExt;

    let home = Home::new();
    let mut sink = sink(&home).await;
    let (path, file) = (
        home.path("out.txt"),
        File::open(home.path("out.txt")).unwrap(),
    );
    file.lock().unwrap();
    std::thread::spawn(move || {
        let inode = format!(":{} ", file.metadata().unwrap().ino());
        let is_waiting = |lock: &str| lock.contains("->") && lock.contains(&inode);
        while !read_to_string("/proc/locks")
            .unwrap()
            .lines()
            .any(is_waiting)
        {
            std::thread::yield_now();
        }
        std::fs::remove_file(path).unwrap();
    });
    put(&mut sink, "one").await;
    assert_eq!(home.read("out.txt"), b"one\n");
}

#[tokio::test]
async fn paths_outside_the_sandbox_are_refused() {
    let home = Home::new();
    let file = ("file", "../elsewhere");
    for (connector, keys) in [(&SINK, &[file][..]), (&SOURCE, &[file, ("topic", "t")])] {
        let errors = connector
            .validate(&settings(connector, keys), &home.sandbox())
            .await;
        assert!(
            errors[0]
                .to_string()
                .starts_with("file: ../elsewhere is outside")
        );
    }
}
