//! The connectors for files and syslog.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use klamm_harness::connect::{STRING_CONVERTER, append};
use klamm_harness::node::free_address;
use klamm_harness::{Connect, Node, binary, eventually};
use serde_json::{Value, json};

/// The node's directory for connectors.
fn files_of(node: &Node) -> PathBuf {
    let directory = node.data_dir().join("files");
    fs::create_dir_all(&directory).unwrap();
    directory
}

fn with_strings(mut config: Value) -> Value {
    config["key.converter"] = STRING_CONVERTER.into();
    config["value.converter"] = STRING_CONVERTER.into();
    config
}

/// Rotates as logrotate does with `compress` and `delaycompress`.
fn rotate(log: &Path, generation: usize, copies: bool) {
    let rotated = |generation| format!("{}-{}", log.display(), 20250101 + generation);
    if copies {
        fs::copy(log, rotated(generation)).unwrap();
        fs::write(log, "").unwrap();
    } else {
        fs::rename(log, rotated(generation)).unwrap();
    }
    if generation > 0 {
        assert!(
            Command::new("gzip")
                .arg(rotated(generation - 1))
                .status()
                .unwrap()
                .success()
        );
    }
}

#[test]
fn each_line_of_rotating_logs_arrives_once_although_the_node_is_killed() {
    const GENERATIONS: usize = 12;
    const LINES: usize = 2000;
    let mut node = Node::start();
    let (connect, files) = (Connect::of(&node), files_of(&node));
    connect.create_topic("logs", 2);
    connect.start(
        "logs",
        &with_strings(json!({
            "connector.class": "klamm.LogSource", "paths": "*.log", "topic": "logs",
            "scan.interval.ms": "5", "batch.size": "100",
        })),
    );
    append(files.join("first.log"), "the start position is committed\n");
    connect.await_records("logs", 1);

    let mut written = Vec::new();
    for generation in 0..GENERATIONS {
        let numbers = (0..LINES).map(|line| format!("{generation} {line}"));
        let lines = Vec::from_iter(["the same banner".into()].into_iter().chain(numbers));
        let (renamed, copied) = (files.join("renamed.log"), files.join("copied.log"));
        for log in [&renamed, &copied] {
            append(log, lines.join("\n") + "\n");
        }
        if generation % 4 == 1 {
            connect.await_records("logs", 2 * written.len() + 2);
        }
        rotate(&renamed, generation, false);
        match generation % 4 {
            1 => node.kill(),
            3 => node.restart(),
            _ => {}
        }
        rotate(&copied, generation, true);
        written.extend(lines);
    }

    let records = connect.await_records("logs", 2 * written.len() + 1);
    for log in ["renamed.log", "copied.log"] {
        let of_log = records
            .iter()
            .filter(|it| it.key.as_deref() == Some(log.as_bytes()));
        let arrived = Vec::from_iter(of_log.map(|it| it.text()));
        let difference = arrived.iter().zip(&written).find(|(a, b)| a != b);
        assert_eq!((arrived.len(), difference), (written.len(), None), "{log}");
    }
}

#[test]
fn a_task_that_has_failed_at_a_line_continues_there_with_a_corrected_config() {
    let node = Node::start();
    let connect = Connect::of(&node);
    append(files_of(&node).join("in.txt"), b"one\r\ngr\xf6\xdfe\r\n");
    connect.create_topic("lines", 1);
    let mut config = with_strings(
        json!({ "connector.class": "FileStreamSource", "file": "in.txt", "topic": "lines" }),
    );
    connect.apply("in", &config);
    let trace = connect.await_failure("in");
    assert!(
        trace.contains("in.txt, line 2: the line isn't valid UTF-8"),
        "{trace}"
    );
    assert_eq!(connect.await_texts("lines", 1), ["one"]);
    config["encoding"] = "latin1".into();
    connect.start("in", &config);
    assert_eq!(connect.await_texts("lines", 2), ["one", "größe"]);
}

#[test]
fn the_file_sink_continues_after_a_lack_of_descriptors() {
    let node = Node::start();
    let (connect, output) = (Connect::of(&node), files_of(&node).join("copies/output"));
    connect.create_topic("lines", 1);
    let sink = json!({"connector.class": "FileStreamSink", "file": output, "topics": "lines"});
    connect.start("sink", &with_strings(sink));
    // It keeps its connection, since the node will accept no other.
    let mut producer = connect.klamm(&["produce", "lines"]);
    let mut producer = producer.stdin(Stdio::piped()).spawn().unwrap();
    let mut input = producer.stdin.take().unwrap();
    input.write_all(b"0\n").unwrap();
    let is_copied = |line: &str| fs::read_to_string(&output).is_ok_and(|text| text.ends_with(line));
    let failures = || node.log().matches("task sink-0 failed").count();
    eventually("the first line is copied", || is_copied("0\n"));
    // With each number, another step is the first to fail. The rotation makes the sink open its file again.
    for spare in 0..4 {
        let (line, failures_before) = (format!("{}\n", spare + 1), failures());
        fs::remove_file(&output).unwrap();
        node.limit_open_files(spare);
        input.write_all(line.as_bytes()).unwrap();
        eventually("the sink has tried", || {
            is_copied(&line) || failures() > failures_before
        });
        node.unlimit_open_files();
        eventually("the line is copied", || is_copied(&line));
    }
    assert!(failures() > 0);
    drop(input);
    assert!(producer.wait().unwrap().success());
}

#[test]
fn syslog_messages_that_were_sent_before_a_shutdown_are_committed() {
    let mut node = Node::start();
    let (connect, address) = (Connect::of(&node), free_address());
    connect.create_topic("syslog", 1);
    connect.start(
        "syslog",
        &json!({
            "connector.class": "klamm.SyslogSource", "listen": address, "topic": "syslog",
            "value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
        }),
    );
    let mut sender = TcpStream::connect(&address).unwrap();
    let messages =
        String::from_iter((0..2000).map(|it| format!("<14>Jan  1 00:00:00 web app: {it}\n")));
    sender.write_all(messages.as_bytes()).unwrap();
    node.stop();
    node.restart();
    let records = connect.await_records("syslog", 2000);
    assert_eq!(
        (records.len(), &records[1999].json()["message"]),
        (2000, &json!("1999"))
    );
}

#[test]
fn only_a_source_that_can_catch_up_yields_the_cpu() {
    let node = Node::start();
    let connect = Connect::of(&node);
    let niceness_of_tasks = || {
        let threads = fs::read_dir(format!("/proc/{}/task", node.id())).unwrap();
        let stats = threads.filter_map(|it| fs::read_to_string(it.ok()?.path().join("stat")).ok());
        let tasks = stats.filter(|stat| stat.contains("(connect-task)"));
        BTreeSet::from_iter(
            tasks.map(|stat| stat.split(' ').nth(18).unwrap().parse::<i32>().unwrap()),
        )
    };
    let normal = rustix::process::getpriority_process(None).unwrap();
    let syslog =
        json!({ "connector.class": "klamm.SyslogSource", "listen": free_address(), "topic": "t" });
    connect.start("syslog", &syslog);
    assert_eq!(niceness_of_tasks(), [normal].into());
    let file = json!({ "connector.class": "FileStreamSource", "file": "in", "topic": "t" });
    connect.start("file", &file);
    assert_eq!(niceness_of_tasks(), [normal, (normal + 10).min(19)].into());
}

#[test]
#[ignore = "needs Java"]
fn the_file_source_gives_the_lines_of_java_and_continues_at_its_offset() {
    let node = Node::start();
    let (connect, path) = (Connect::of(&node), files_of(&node).join("in.txt"));
    append(&path, "one\n\n two \r\nthree\rfour\r\r\nfive\n");
    let mut java = Command::new("tests/connect/java/run.sh");
    let output = java
        .arg("tests/connect/files/FileSource.java")
        .arg(&path)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let java: Value = serde_json::from_slice(&output.stdout).unwrap();
    let config = |topic| {
        connect.create_topic(topic, 1);
        with_strings(json!({ "connector.class": "FileStreamSource", "file": path, "topic": topic }))
    };

    connect.start("whole", &config("whole"));
    assert_eq!(json!(connect.await_texts("whole", 7)), java["lines"]);
    let offsets = connect.ok("GET", "/connectors/whole/offsets", &json!(null));
    assert_eq!(offsets["offsets"][0]["partition"], java["partition"]);
    assert_eq!(
        offsets["offsets"][0]["offset"]["position"],
        java["offset"]["position"]
    );

    append(&path, "six\n");
    connect.ok(
        "POST",
        "/connectors",
        &json!({ "name": "rest", "config": config("rest"), "initial_state": "STOPPED" }),
    );
    let offset = json!({ "partition": java["partition"], "offset": java["offset"] });
    connect.ok(
        "PATCH",
        "/connectors/rest/offsets",
        &json!({ "offsets": [offset] }),
    );
    connect.act("rest", "resume");
    assert_eq!(connect.await_texts("rest", 1), ["six"]);
}

#[test]
#[ignore = "needs util-linux"]
fn the_example_sends_logs_through_files_and_syslog() {
    let logs = tempfile::tempdir().unwrap();
    append(logs.path().join("a b.log"), b"one\r\n\r\ntwo\xff\nthree\n");
    let mut example = Command::new("examples/logs/run");
    let output = example
        .arg(logs.path())
        .env("KLAMM", binary::path())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains(r#""message":"three""#),
        "{output:?}"
    );
}
