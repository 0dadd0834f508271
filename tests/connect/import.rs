//! `klamm connect import`, from a real worker of Kafka Connect.

use std::fs;

use klamm_harness::connect::{append, start_java_worker};
use klamm_harness::{eventually, Connect, Node};
use serde_json::json;

use crate::command_line::{stderr, stdout};

#[test]
#[ignore = "needs Java"]
fn connectors_of_apache_kafka_continue_at_their_positions() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let node = Node::start_with(&[("KLAMM__CONNECT__WRITE_DIRECTORIES", &path(""))]);
    let (mut worker, java) = start_java_worker(directory.path(), &node);
    let (connect, java) = (Connect::of(&node), java.to_string());
    let at_java = |args: &[&str]| stdout(&connect, &[args, &["--url", &java]].concat());
    let create = |name: &str, config: serde_json::Value| {
        fs::write(
            path("config.json"),
            json!({"name": name, "config": config}).to_string(),
        )
        .unwrap();
        at_java(&["apply", &path("config.json")]);
    };
    for name in ["a", "b"] {
        append(path(name), "one\n");
        connect.create_topic(name, 1);
        create(
            name,
            json!({"connector.class": "FileStreamSource", "file": path(name), "topic": name}),
        );
        connect.await_records(name, 1);
    }
    create(
        "sink",
        json!({"connector.class": "FileStreamSink", "file": path("copy"), "topics": "a"}),
    );
    let await_copy = |text: &str| {
        eventually("the sink has written", || {
            fs::read_to_string(path("copy")).is_ok_and(|it| it == text)
        })
    };
    await_copy("one\n");

    let worker_config = path("worker.properties");
    let import = |name| ["import", name, "--worker-config", &worker_config];
    let import_from_worker = |name| [&import(name)[..], &["--from", &java]].concat();
    assert!(stderr(&connect, &import("a")).contains("still runs"));
    assert!(stderr(&connect, &import_from_worker("a")).contains("isn't stopped"));
    for name in ["a", "b", "sink"] {
        at_java(&["stop", name]);
    }
    for name in ["a", "sink"] {
        // Java reports STOPPED before its tasks have committed.
        eventually("the offsets are committed", || {
            at_java(&["offsets", name]).lines().count() == 2
        });
        stdout(&connect, &import_from_worker(name));
    }
    eventually("the offsets are committed", || {
        at_java(&["offsets", "b"]).lines().count() == 2
    });
    worker.kill();
    stdout(&connect, &import("b"));

    for name in ["a", "b"] {
        append(path(name), "two\n");
        let values = Vec::from_iter(
            connect
                .await_records(name, 2)
                .iter()
                .map(|it| it.json()["payload"].clone()),
        );
        assert_eq!(values, ["one", "two"]);
    }
    await_copy("one\ntwo\n");
}
