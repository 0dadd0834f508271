//! Commands that fail or are misused.

use std::fs;

use klamm_harness::binary::klamm;
use klamm_harness::http::http_address;
use klamm_harness::{Node, Setup};

use super::{Broker, data_dir, failure, setup, stderr};

#[test]
fn a_failure_gives_its_reason_in_one_line_and_misuse_exits_with_2() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "there"]);
    for (args, reason) in [
        (&["topic", "create", "there"][..], "TOPIC_ALREADY_EXISTS"),
        (&["topic", "create", "../x"], "INVALID_TOPIC"),
        (
            &["topic", "create", "x", "--partitions", "0"],
            "INVALID_PARTITIONS",
        ),
        (
            &["topic", "create", "x", "--replication-factor", "3"],
            "INVALID_REPLICATION_FACTOR",
        ),
        (
            &["topic", "create", "x", "--config", "no.such=1"],
            "INVALID_CONFIG",
        ),
        (&["topic", "delete", "missing"], "UNKNOWN_TOPIC"),
        (&["topic", "describe", "missing"], "UNKNOWN_TOPIC"),
        (&["consume", "missing"], "UNKNOWN_TOPIC"),
        (&["perf", "consume", "--topic", "missing"], "check --topic"),
        (&["perf", "consume", "--topic", "bad name"], "check --topic"),
        (&["consume", "there", "--from", "17"], "17"),
        (&["produce", "there", "no-such-file"], "no-such-file"),
        (&["log", "verify", "no-such-dir"], "no-such-dir"),
        (
            &["cluster", "status", "--bootstrap", "127.0.0.1:1"],
            "127.0.0.1:1",
        ),
        (&["server", "--config", "no-such.toml"], "no-such.toml"),
    ] {
        let message = broker.failure(args);
        assert!(message.contains(reason), "klamm {args:?}: {message}");
    }
    for args in [
        &["consume", "there", "--from", "yesterday"][..],
        &["consume", "there", "--group", "g", "--from", "7"],
        &["consume", "there", "--group", "g", "--partition", "0"],
        &["topic", "alter", "there"],
        &["produce", "there", "--key-separator", ""],
        &["perf", "latency", "--acks", "0"],
        &["perf", "produce", "--records", "10000000000000000000"],
        &["no-such-command"],
    ] {
        let output = broker.run(args);
        assert_eq!(
            output.status.code(),
            Some(2),
            "klamm {args:?}: {}",
            stderr(&output)
        );
    }
}

#[test]
fn a_second_broker_on_the_same_data_directory_is_refused() {
    let dir = data_dir();
    let _broker = Broker::start(dir.path());
    let output = setup(dir.path(), "127.0.0.1:0").command().output().unwrap();
    let message = failure(&output);
    assert!(
        message.contains(&dir.path().display().to_string()),
        "{message}"
    );
}

#[test]
fn a_wrong_port_is_named_and_so_is_the_right_one() {
    let broker = Setup::new().start();
    let http = http_address(&broker).to_string();
    let kafka = broker.kafka.to_string();
    for (address, reason) in [
        (&kafka, "is the port for Kafka's clients"),
        (
            &format!("{kafka},{http}"),
            "is the port for Kafka's clients",
        ),
        (&http, "is an HTTP port"),
        (&format!("PLAINTEXT://{kafka}"), "is a URL"),
    ] {
        for command in [["topic", "list"], ["perf", "latency"]] {
            let output = klamm()
                .args(command)
                .args(["--bootstrap", address])
                .output();
            let message = failure(&output.unwrap());
            assert!(
                message.contains(reason) && message.contains("7070"),
                "{message}"
            );
        }
    }
}

#[test]
fn a_data_directory_that_is_a_list_or_for_a_shell_is_refused_unless_it_exists() {
    let dir = data_dir();
    let list = format!("{0}/a,{0}/b", dir.path().display());
    for (path, reason) in [
        (&*list, "looks like a list"),
        ("a, b", "looks like a list"),
        ("~/data", "only a shell expands"),
        ("$HOME/data", "only a shell expands"),
    ] {
        let refused = setup(path.as_ref(), "127.0.0.1:0").try_start().map(drop);
        let log = refused.expect_err(path);
        assert!(log.contains(reason), "{log}");
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    fs::create_dir_all(&list).unwrap();
    let broker = Broker::start(list.as_ref());
    assert!(
        broker
            .process
            .log()
            .contains("is used as a single directory")
    );
}

#[test]
fn a_setting_in_a_variable_with_single_underscores_gets_a_warning() {
    let mut node = Node::start_with(&[
        ("KLAMM_LOG_SYNC_THREADS", "2"),
        ("KLAMM_BOOTSTRAP", "127.0.0.1:1"),
        ("KLAMM__LOG__EVICT", "all"),
    ]);
    node.wait_for_log("KLAMM_LOG_SYNC_THREADS: did you mean KLAMM__LOG__SYNC_THREADS?");
    node.stop();
    let log = node.log();
    assert_eq!(log.matches("did you mean").count(), 1, "{log}");
}

#[test]
fn files_may_have_a_byte_order_mark_and_utf_16_is_named() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "t"]);
    let file = dir.path().join("file");
    let name = file.to_str().unwrap();
    let plan = "\u{feff}{\"partitions\":[{\"topic\":\"t\",\"partition\":0,\"replicas\":[1]}]}\r\n";
    let verify = ["topic", "reassign", "verify", "--file", name];
    fs::write(&file, plan).unwrap();
    broker.stdout(&verify);

    let utf_16 = plan.encode_utf16().flat_map(u16::to_le_bytes);
    fs::write(&file, Vec::from_iter(utf_16)).unwrap();
    let pem = dir.path().join("secure");
    broker.stdout(&["security", "init", "--out", pem.to_str().unwrap()]);
    let ca = pem.join("ca.crt");
    for args in [
        &verify[..],
        &["topic", "list", "--profile", name],
        &["topic", "list", "--tls-ca", name],
        &["topic", "list", "--username", "a", "--password-file", name],
        &[
            "topic",
            "list",
            "--tls-ca",
            ca.to_str().unwrap(),
            "--token-file",
            name,
        ],
        &["schema", "register", "s", name],
        &["server", "--config", name],
    ] {
        let message = broker.failure(args);
        assert!(message.contains("it is UTF-16"), "{args:?}: {message}");
    }
}
