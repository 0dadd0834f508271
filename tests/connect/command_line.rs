//! `klamm connect`.

use std::fs;
use std::process::Output;

use klamm_harness::connect::{STRING_CONVERTER, append, start_node};
use klamm_harness::{Connect, Node, eventually, http};
use serde_json::{Value, json};

/// Its stdout; it must succeed.
pub fn stdout(connect: &Connect, args: &[&str]) -> String {
    let output = run(connect, args);
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Its stderr; it must fail.
pub fn stderr(connect: &Connect, args: &[&str]) -> String {
    let output = run(connect, args);
    assert_eq!(output.status.code(), Some(1), "{args:?}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn run(connect: &Connect, args: &[&str]) -> Output {
    connect
        .klamm(&[&["connect"], args].concat())
        .output()
        .unwrap()
}

/// A node with the file `in.txt`, and the path of a config that copies it to the topic `lines`.
fn node_with_config(name: &str) -> (Node, Connect, String) {
    let node = start_node(&[]);
    let files = node.data_dir().join("files");
    append(files.join("in.txt"), "one\ntwo\n");
    let config = json!({"name": name, "config": {
        "connector.class": "FileStreamSource", "file": "in.txt", "topic": "lines", "value.converter": STRING_CONVERTER,
    }});
    let file = files.join("source.json");
    fs::write(&file, format!("\u{feff}{config:#}").replace('\n', "\r\n")).unwrap();
    let connect = Connect::of(&node);
    (node, connect, file.display().to_string())
}

#[test]
fn a_connector_is_managed_from_creation_to_deletion() {
    let name = "logs & more?";
    let (_node, connect, file) = node_with_config(name);
    assert_eq!(
        stdout(&connect, &["apply", &file]),
        "connector logs & more? is running, with 1 task\n"
    );
    assert_eq!(connect.await_texts("lines", 2), ["one", "two"]);
    let list = stdout(&connect, &["list"]);
    assert!(
        list.contains("logs & more?  source  RUNNING      1        1       0"),
        "{list}"
    );
    assert!(stdout(&connect, &["show", name]).contains(r#""file": "in.txt""#));

    assert!(stdout(&connect, &["pause", name]).contains("is paused"));
    assert!(stderr(&connect, &["offsets", name, "--reset"]).contains("`klamm connect stop logs"));
    assert!(stdout(&connect, &["stop", name]).contains("is stopped"));
    let offsets = stdout(&connect, &["offsets", name, "--output", "json"]);
    let mut offsets: Value = serde_json::from_str(&offsets).unwrap();
    assert_eq!(offsets["offsets"][0]["offset"]["position"], 8);
    offsets["offsets"][0]["offset"] = json!({"position": 4});
    fs::write(&file, offsets.to_string()).unwrap();
    stdout(&connect, &["offsets", name, "--alter", &file]);
    assert!(stdout(&connect, &["resume", name]).contains("is running"));
    assert_eq!(connect.await_texts("lines", 3), ["one", "two", "two"]);

    assert!(stdout(&connect, &["restart", name]).contains("is running"));
    stdout(&connect, &["stop", name]);
    stdout(&connect, &["offsets", name, "--reset"]);
    assert!(!stdout(&connect, &["offsets", name]).contains("in.txt"));
    stdout(&connect, &["delete", name]);
    assert!(stderr(&connect, &["status", name]).contains("No status found"));
}

#[test]
fn an_invalid_config_changes_nothing_and_each_error_names_its_key() {
    let (_node, connect, file) = node_with_config("logs");
    let errors = stderr(
        &connect,
        &[
            "apply",
            &file,
            "--set",
            "batch.size=none",
            "--unset",
            "topic",
        ],
    );
    assert!(
        errors.contains("batch.size: must be an integer") && errors.contains("topic: "),
        "{errors}"
    );
    let invalid = format!("{file}.properties");
    fs::write(&invalid, "name=other\nconnector.class=FileStreamSource").unwrap();
    assert!(stderr(&connect, &["apply", &file, &invalid]).contains("connector other has"));
    fs::write(&invalid, "connector.class=FileStreamSource").unwrap();
    let unnamed = String::from_utf8(run(&connect, &["apply", &file, &invalid]).stderr).unwrap();
    assert!(
        unnamed.contains(".properties: the config has no name"),
        "{unnamed}"
    );
    assert!(stdout(&connect, &["apply", &file, "--dry-run"]).contains("is valid"));
    assert_eq!(stdout(&connect, &["list", "--output", "json"]), "[]\n");
}

#[test]
fn a_failed_task_is_shown_with_its_cause_until_a_restart_succeeds() {
    let (node, connect, file) = node_with_config("logs");
    let input = node.data_dir().join("files/in.txt");
    fs::write(&input, b"caf\xe9\n").unwrap();
    // Whether it fails before the command has seen it run is a race.
    run(&connect, &["apply", &file]);
    connect.await_failure("logs");
    let status = run(&connect, &["status", "logs"]);
    assert_eq!(status.status.code(), Some(1));
    let text = String::from_utf8_lossy(&status.stdout);
    assert!(
        text.starts_with("connector logs is running, but its task has failed")
            && text.contains("in.txt"),
        "{text}"
    );

    let restarted = stderr(&connect, &["restart", "logs", "--task", "1"]);
    assert!(restarted.contains("Unknown task: logs-1"), "{restarted}");
    assert!(stderr(&connect, &["resume", "logs"]).contains("task 0 of connector logs has failed"));

    fs::write(&input, "café\n").unwrap();
    stdout(&connect, &["restart", "logs", "--only-failed"]);
    assert_eq!(connect.await_texts("lines", 1), ["café"]);
}

#[test]
fn restarting_only_failed_tasks_leaves_a_running_one_alone() {
    let (node, connect, file) = node_with_config("logs");
    stdout(&connect, &["apply", &file]);
    connect.await_records("lines", 2);
    // The task's counters begin again with each start.
    let written = |count: usize| {
        let series =
            format!(r#"klamm_connector_task_records_written{{connector="logs",task="0"}} {count}"#);
        eventually(&series, || {
            http::get(node.http, "/metrics")
                .1
                .lines()
                .any(|it| it == series)
        });
    };
    stdout(&connect, &["restart", "logs", "--only-failed"]);
    append(node.data_dir().join("files/in.txt"), "three\n");
    written(3);
    stdout(&connect, &["restart", "logs"]);
    append(node.data_dir().join("files/in.txt"), "four\n");
    written(1);
}

#[test]
fn plugins_are_listed_with_their_keys() {
    let node = start_node(&[]);
    let connect = Connect::of(&node);
    assert!(
        stdout(&connect, &["plugins"]).contains("org.apache.kafka.connect.transforms.Cast$Value")
    );
    assert!(stdout(&connect, &["plugins", "FileStreamSource"]).contains("batch.size"));
}
