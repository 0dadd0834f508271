//! `klamm consume`, alone; as a member of a group, see `groups`.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::TcpListener;
use std::process::Stdio;

use klamm_harness::log_files::logs_of_partition;
use klamm_harness::process::signal;
use rustix::process::Signal;
use serde_json::Value;

use super::{Broker, data_dir, stderr};

#[test]
fn a_consumer_starts_and_ends_at_the_given_places() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "places"]);
    broker.produce("places", b"k:a\nk:b\nc\n", &["--key-separator", ":"]);
    let consume = |args: &[&str]| {
        let stdout = broker.stdout(&[&["consume", "places"], args].concat());
        String::from_utf8(stdout).unwrap()
    };
    assert_eq!(consume(&[]), "a\nb\nc\n");
    assert_eq!(consume(&["--from", "1"]), "b\nc\n");
    assert_eq!(consume(&["--from", "1", "--max", "1"]), "b\n");
    assert_eq!(consume(&["--from", "end"]), "");
    assert_eq!(
        consume(&["--from", "2020-01-01T00:00:00Z", "--max", "2"]),
        "a\nb\n"
    );
    assert_eq!(consume(&["--from", "2999-01-01T00:00:00Z"]), "");
    assert_eq!(consume(&["--follow", "--max", "3"]), "a\nb\nc\n");

    let lines = consume(&["--output", "json"]);
    let records: Vec<Value> = lines
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(records[1]["key"], "k");
    assert_eq!(records[1]["value"], "b");
    assert_eq!(records[1]["offset"], 1);
    assert_eq!(records[1]["partition"], 0);
    assert!(records[1]["timestamp"].as_i64() > Some(1_700_000_000_000));
    assert_eq!(records[2]["key"], Value::Null);

    let missing = broker.failure(&["consume", "places", "--partition", "7"]);
    assert!(missing.contains("partition 7"), "{missing}");
}

#[test]
fn every_partition_is_read_and_one_alone_if_asked() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "three", "--partitions", "3"]);
    for partition in ["0", "1", "2"] {
        broker.produce(
            "three",
            format!("in {partition}\n").as_bytes(),
            &["--partition", partition],
        );
    }
    assert_eq!(
        broker.stdout(&["consume", "three", "--partition", "1"]),
        b"in 1\n"
    );
    let all = String::from_utf8(broker.stdout(&["consume", "three"])).unwrap();
    let mut lines: Vec<&str> = all.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["in 0", "in 1", "in 2"]);
}

#[test]
fn partitions_that_end_before_the_start_are_left_out_and_named() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "uneven", "--partitions", "3"]);
    for (partition, lines) in [("0", "a0\na1\na2\n"), ("1", "b0\n"), ("2", "c0\nc1\n")] {
        broker.produce("uneven", lines.as_bytes(), &["--partition", partition]);
    }
    let output = broker.run(&["consume", "uneven", "--from", "2"]);
    assert!(output.status.success(), "{}", stderr(&output));
    assert_eq!(output.stdout, b"a2\n");
    let message = stderr(&output);
    assert!(
        message.contains("partitions 1 (ends at 1), 2 (ends at 2)"),
        "{message}"
    );

    // Those that are waited for are no exception: nothing below the start is written.
    let follow = ["consume", "uneven", "--from", "2", "--follow", "--max", "2"];
    let mut follower = broker
        .klamm(&follow)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first = String::new();
    let mut stdout = BufReader::new(follower.stdout.take().unwrap());
    stdout.read_line(&mut first).unwrap();
    broker.produce("uneven", b"b1\nb2\n", &["--partition", "1"]);
    let mut rest = String::new();
    stdout.read_line(&mut rest).unwrap();
    assert_eq!([first, rest], ["a2\n", "b2\n"]);
    assert!(follower.wait().unwrap().success());
}

#[test]
fn partitions_that_are_added_later_are_followed_too() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "grows"]);
    let mut follower = broker
        .klamm(&["consume", "grows", "--follow", "--max", "2"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = BufReader::new(follower.stdout.take().unwrap());
    broker.produce("grows", b"first\n", &[]);
    let mut lines = String::new();
    stdout.read_line(&mut lines).unwrap();
    broker.stdout(&["topic", "alter", "grows", "--partitions", "2"]);
    broker.produce("grows", b"second\n", &["--partition", "1"]);
    stdout.read_line(&mut lines).unwrap();
    assert_eq!(lines, "first\nsecond\n");
    assert!(follower.wait().unwrap().success());
}

#[test]
fn a_partition_that_is_offline_hides_no_other() {
    let dir = data_dir();
    let mut broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "pair", "--partitions", "2"]);
    for (partition, line) in [("0", b"a\n"), ("1", b"b\n")] {
        broker.produce("pair", line, &["--partition", partition]);
    }
    broker.process.signal(Signal::TERM);
    assert!(broker.process.wait().success());
    // Shorter than what was synced.
    for file in fs::read_dir(&logs_of_partition(dir.path(), 0)[0]).unwrap() {
        let file = file.unwrap().path();
        if file.extension().is_some_and(|e| e == "log") {
            let file = fs::OpenOptions::new().write(true).open(file).unwrap();
            file.set_len(10).unwrap();
        }
    }
    let broker = Broker::start(dir.path());
    assert_eq!(
        broker.stdout(&["consume", "pair", "--partition", "1"]),
        b"b\n"
    );
    let refused = broker.failure(&["consume", "pair"]);
    assert!(refused.contains("KAFKA_STORAGE_ERROR"), "{refused}");
    let topic = broker.json(&["topic", "describe", "pair", "--output", "json"]);
    assert_eq!(topic["partitions"][0]["error"], "KAFKA_STORAGE_ERROR");
    assert_eq!(topic["partitions"][0]["end_offset"], Value::Null);
    assert_eq!(topic["partitions"][1]["error"], Value::Null);
    assert_eq!(topic["partitions"][1]["end_offset"], 1);
}

#[test]
fn ctrl_c_is_the_end_of_following_and_else_an_interruption() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "cut"]);
    broker.produce("cut", b"line\n", &[]);
    let consume = |address: &str, args: &[&str]| {
        let mut consumer = broker.klamm(&[&["consume", "cut"], args].concat());
        consumer.env("KLAMM_BOOTSTRAP", address);
        consumer.stdout(Stdio::piped()).stderr(Stdio::piped());
        consumer.spawn().unwrap()
    };
    let mut follower = consume(&broker.address, &["--follow"]);
    let mut first = [0; 5];
    let mut stdout = follower.stdout.take().unwrap();
    stdout.read_exact(&mut first).unwrap();
    assert_eq!(&first, b"line\n");
    signal(&follower, Signal::INT);
    let output = follower.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));

    // A broker that doesn't answer its greeting.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let reader = consume(&silent.local_addr().unwrap().to_string(), &[]);
    let (mut connection, _) = silent.accept().unwrap();
    connection.read_exact(&mut first).unwrap();
    signal(&reader, Signal::INT);
    let output = reader.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(130));
    assert_eq!(stderr(&output), "klamm: interrupted\n");
}

#[test]
fn a_consumer_that_follows_reads_a_topic_that_is_created_again() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.output_of("topic create passing -p 3");
    broker.produce("passing", b"a\nb\n", &["-p", "0"]);
    let mut consumer = broker.klamm(&["consume", "passing", "-F", "--from", "1", "-n", "5"]);
    let mut follower = (consumer
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn())
    .unwrap();
    let mut records = BufReader::new(follower.stdout.take().unwrap()).lines();
    let mut messages = BufReader::new(follower.stderr.take().unwrap()).lines();
    assert_eq!(records.next().unwrap().unwrap(), "b");

    broker.output_of("topic delete passing");
    let message = messages.next().unwrap().unwrap();
    assert!(
        message.contains("passing was deleted; waiting"),
        "{message}"
    );
    broker.output_of("topic create passing");
    broker.produce("passing", b"c\nd\ne\n", &[]);
    for expected in ["c", "d", "e"] {
        assert_eq!(records.next().unwrap().unwrap(), expected);
    }
    broker.output_of("topic delete passing");
    broker.output_of("topic create passing -p 2");
    broker.produce("passing", b"f\n", &["-p", "0"]);
    assert_eq!(records.next().unwrap().unwrap(), "f");
    assert!(follower.wait().unwrap().success());
}

#[test]
fn a_closed_stdout_ends_a_consumer_quietly() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "long"]);
    let lines: String = (0..100_000).map(|n| format!("line {n}\n")).collect();
    broker.produce("long", lines.as_bytes(), &[]);
    let mut consumer = broker
        .klamm(&["consume", "long"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first = String::new();
    let mut stdout = BufReader::new(consumer.stdout.take().unwrap());
    stdout.read_line(&mut first).unwrap();
    drop(stdout);
    let output = consumer.wait_with_output().unwrap();
    assert_eq!(first, "line 0\n");
    assert_eq!(stderr(&output), "");
    assert!(output.status.success());
}
