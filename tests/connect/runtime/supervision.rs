//! Tasks that fail, hang or lose their supervisors.

use std::path::PathBuf;

use klamm_harness::connect::append;
use klamm_harness::{Connect, Node, eventually, http};
use serde_json::Value;

use super::{file_source, start_node, wire, with};

/// A node whose connector `a` has copied the line `1` from this file to the topic `a`.
fn copying() -> (Node, Connect, PathBuf) {
    let node = start_node(&[]);
    let (connect, file) = (Connect::of(&node), node.data_dir().join("files/a"));
    append(&file, "1\n");
    connect.start("a", &file_source("a", "a"));
    connect.await_records("a", 1);
    (node, connect, file)
}

#[test]
fn a_task_continues_at_its_offset_whichever_actor_panics() {
    let (node, connect, file) = copying();
    let mut wire = wire(&node);
    let victims = [
        ("service", "connect_worker"),
        ("service", "connect_replay"),
        ("connector", "a"),
        ("connector_task", "a-0"),
    ];
    for (line, (kind, name)) in (2..).zip(victims) {
        eventually("the victim runs", || {
            wire.inject(kind, name, "panic", 0).is_ok()
        });
        eventually("it is restarted", || wire.actor(kind, name).restarts > 0);
        append(&file, format!("{line}\n"));
        connect.await_records("a", line);
    }
    assert_eq!(connect.await_texts("a", 5), ["1", "2", "3", "4", "5"]);
    eventually("the status shows the cause", || {
        connect.status("a")["tasks"][0]["trace"] == "panic: an injected fault"
    });
    let metrics = http::get(node.http, "/metrics").1;
    assert!(
        metrics.contains("\nkafka_connect_worker_task_count 1\n"),
        "{metrics}"
    );
    assert!(
        metrics.contains(r#"kafka_connect_connector_status{connector="a",status="running"} 1"#)
    );
}

#[test]
fn a_failed_task_stays_so_until_it_is_restarted() {
    let node = start_node(&[]);
    let (connect, files) = (Connect::of(&node), node.data_dir().join("files"));
    append(files.join("a"), "1\n");
    let names = node.data_dir().join("secrets/names");
    append(&names, "topic=a\n");
    connect.start(
        "a",
        &with(file_source("a", ""), "topic", "${file:names:topic}"),
    );
    std::fs::remove_file(&names).unwrap();
    connect.ok("POST", "/connectors/a/tasks/0/restart", &Value::Null);
    assert!(
        connect
            .await_failure("a")
            .starts_with("topic: can't read names in the data directory's secrets/")
    );
    assert_eq!(wire(&node).actor("connector_task", "a-0").state, "offline");

    // A node handles changes in order, so it has acted on the earlier ones when a new connector runs.
    let assert_still_failed = |step| {
        connect.start(step, &file_source("a", step));
        assert_eq!(connect.status("a")["tasks"][0]["state"], "FAILED", "{step}");
        assert_eq!(node.log().matches("task a-0 failed").count(), 1, "{step}");
    };
    node.wait_for_log("task a-0 failed");
    assert_still_failed("waiting");
    append(&names, "topic=b\n");
    for action in ["pause", "resume"] {
        connect.act("a", action);
        assert_still_failed(action);
    }
    connect.ok(
        "POST",
        "/connectors/a/restart?includeTasks=true&onlyFailed=true",
        &Value::Null,
    );
    append(files.join("a"), "2\n");
    connect.read_until("b", |records| records.iter().any(|it| it.text() == "2"));
}

#[test]
fn the_counters_of_a_task_begin_again_when_it_is_restarted() {
    let (node, connect, _file) = copying();
    let has_written = || {
        http::get(node.http, "/metrics")
            .1
            .contains(r#"records_written{connector="a",task="0"} 1"#)
    };
    eventually("the record is counted", has_written);
    connect.ok("POST", "/connectors/a/tasks/0/restart", &Value::Null);
    connect.await_tasks("a", "RUNNING");
    assert!(!has_written());
}

#[test]
fn a_task_that_hangs_holds_up_nothing() {
    let (mut node, connect, file) = copying();
    let mut wire = wire(&node);
    let mut stall = |task| {
        assert!(
            wire.inject("connector_task", task, "stall", 3_600_000)
                .is_ok()
        )
    };
    stall("a-0");
    connect.start("b", &file_source("a", "b"));
    connect.act("a", "stop");
    connect.ok("DELETE", "/connectors/a/offsets", &Value::Null);
    connect.act("a", "resume");
    assert_eq!(connect.await_texts("a", 2), ["1", "1"]);

    stall("b-0");
    node.stop();
    assert!(node.has_stopped_cleanly());
    append(&file, "2\n");
    node.restart();
    assert_eq!(connect.await_texts("a", 3), ["1", "1", "2"]);
}

#[test]
fn a_paused_connector_stays_paused_after_a_crash() {
    let (mut node, connect, file) = copying();
    connect.act("a", "pause");
    connect.await_tasks("a", "PAUSED");
    append(&file, "2\n");
    node.kill_and_restart();
    connect.await_tasks("a", "PAUSED");
    assert_eq!(connect.await_texts("a", 1), ["1"]);
    connect.act("a", "resume");
    assert_eq!(connect.await_texts("a", 2), ["1", "2"]);
    connect.ok("DELETE", "/connectors/a", &Value::Null);
    let mut wire = wire(&node);
    eventually("its actors are gone", || {
        wire.actors(None)
            .iter()
            .all(|it| !it.kind.starts_with("connector"))
    });
}
