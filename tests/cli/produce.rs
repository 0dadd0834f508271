//! `klamm produce`.

use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::thread;

use klamm_harness::eventually;
use serde_json::{Value, json};

use super::{Broker, data_dir, stderr};

#[test]
fn a_file_comes_back_byte_for_byte() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let mut bytes: Vec<u8> = (0..=255u8).cycle().take(300_000).collect();
    bytes.extend_from_slice(b"\n\n\r\n");
    bytes.extend(std::iter::repeat_n(b'x', 500_000));
    bytes.push(b'\n');
    let file = dir.path().join("in");
    fs::write(&file, &bytes).unwrap();

    broker.stdout(&["topic", "create", "bytes"]);
    let output = broker.run(&["produce", "bytes", file.to_str().unwrap()]);
    assert!(output.status.success(), "{}", stderr(&output));
    let printed = stderr(&output);
    // No progress bar into a pipe.
    let [warning, message] = Vec::from_iter(printed.lines())[..] else {
        panic!("{printed}");
    };
    assert!(warning.contains("carriage return"), "{warning}");
    let lines = bytes.iter().filter(|byte| **byte == b'\n').count();
    let digits: String = message.chars().take_while(|c| !c.is_whitespace()).collect();
    assert_eq!(digits.replace(',', ""), lines.to_string(), "{message}");
    assert!(message.contains("acknowledged, 0 failed"), "{message}");
    assert!(message.contains(", max latency "), "{message}");
    assert!(
        broker.stdout(&["consume", "bytes"]) == bytes,
        "other bytes came back"
    );
}

/// Its newlines are two bytes each, so every second line would begin in the middle of one.
#[test]
fn a_file_in_utf_16_is_refused_with_the_remedy_and_nothing_of_it_is_written() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "words"]);
    let text = "\u{feff}first\r\nsecond\r\n".encode_utf16();
    let text: Vec<u8> = text.flat_map(u16::to_le_bytes).collect();
    let output = broker.produce("words", &text, &[]);
    let message = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(
        message.contains("klamm: stdin: UTF-16 isn't supported"),
        "{message}"
    );
    assert!(message.contains("iconv -f UTF-16 -t UTF-8"), "{message}");
    assert_eq!(broker.stdout(&["consume", "words"]), b"");
}

#[test]
fn a_last_line_without_newline_gets_one_and_compression_changes_nothing() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let topic = format!("lines-{codec}");
        broker.stdout(&["topic", "create", &topic]);
        // As scripts say "stdin".
        let args = ["-", "--compression", codec];
        let output = broker.produce(&topic, b"one\ntwo\n\nlast", &args);
        assert!(output.status.success(), "{}", stderr(&output));
        assert_eq!(broker.stdout(&["consume", &topic]), b"one\ntwo\n\nlast\n");
    }
}

#[test]
fn a_line_that_the_topic_does_not_take_is_named_and_those_before_it_are_written() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let small = ["--config", "max.message.bytes=1000"];
    broker.stdout(&[&["topic", "create", "small"], &small[..]].concat());
    // Together much more than one batch may have.
    let fit: String = (0..1000).map(|n| format!("line {n}\n")).collect();
    let long = "x".repeat(1000) + "\n";
    let text = format!("{fit}{long}after\n");
    let output = broker.produce("small", text.as_bytes(), &[]);
    let message = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{message}");
    for part in ["1,000 records", "stdin: line 1001 (1000 bytes)", " is 1000"] {
        assert!(message.contains(part), "{message}");
    }
    assert!(
        broker.stdout(&["consume", "small"]) == fit.as_bytes(),
        "other lines came back"
    );
    // It is the compressed batch that counts.
    let output = broker.produce("small", long.as_bytes(), &["--compression", "zstd"]);
    assert!(output.status.success(), "{}", stderr(&output));

    let endless = "x".repeat(8 * 1024 * 1024 + 1);
    let output = broker.produce("small", format!("\n{endless}").as_bytes(), &[]);
    let message = stderr(&output);
    assert!(
        message.contains("line 2 has more than 8388608 bytes"),
        "{message}"
    );
}

#[test]
fn nothing_is_lost_doubled_or_changed_when_the_broker_is_killed_meanwhile() {
    let dir = data_dir();
    let mut broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "killed"]);
    let lines: String = (0..200_000).map(|n| format!("line {n}\n")).collect();
    let (first, rest) = lines.split_at(lines.len() / 2);

    let mut producer = broker
        .klamm(&["produce", "killed"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = producer.stdin.take().unwrap();
    stdin.write_all(first.as_bytes()).unwrap();
    eventually("records are acknowledged", || {
        let topic = broker.json(&["topic", "describe", "killed", "--output", "json"]);
        topic["partitions"][0]["end_offset"].as_i64() > Some(0)
    });
    broker.kill();
    let rest = rest.to_owned();
    let writer = thread::spawn(move || stdin.write_all(rest.as_bytes()).unwrap());
    let broker = Broker::start_at(dir.path(), &broker.address);
    writer.join().unwrap();
    let output = producer.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(
        broker.stdout(&["consume", "killed"]) == lines.as_bytes(),
        "other lines came back"
    );
}

/// The keys and values of a topic.
fn records(broker: &Broker, topic: &str) -> Value {
    let lines = broker.stdout(&["consume", topic, "--output", "json"]);
    let records = serde_json::Deserializer::from_slice(&lines).into_iter::<Value>();
    let records = records.map(Result::unwrap);
    records.map(|it| json!([it["key"], it["value"]])).collect()
}

#[test]
fn a_tab_can_be_written_as_an_escape_and_a_line_without_the_separator_causes_a_warning() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "t"]);
    let output = broker.produce("t", b"k\tv\nw\nx\n", &["--key-separator", r"\t"]);
    let expected = json!([["k", "v"], [null, "w"], [null, "x"]]);
    assert_eq!(records(&broker, "t"), expected);
    let message = stderr(&output);
    assert_eq!(
        message.matches("lacks the key separator").count(),
        1,
        "{message}"
    );
}

#[test]
fn a_file_from_windows_is_kept_with_warnings_or_cleaned_with_text() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let produce = |topic: &str, text: &str, args: &[&str]| {
        broker.stdout(&["topic", "create", topic]);
        let output = broker.produce(topic, text.as_bytes(), args);
        assert!(output.status.success(), "{}", stderr(&output));
        stderr(&output)
    };
    let file = "\u{feff}a:1\r\nb:2\r\n";
    let message = produce("raw", file, &[]);
    assert_eq!(broker.stdout(&["consume", "raw"]), file.as_bytes());
    assert!(
        message.contains("line 1 starts with a byte order mark"),
        "{message}"
    );
    assert_eq!(
        message.matches("ends with a carriage return").count(),
        1,
        "{message}"
    );

    produce("keys", file, &["--key-separator", ":"]);
    assert_eq!(
        records(&broker, "keys"),
        json!([["a", "1\r"], ["b", "2\r"]])
    );

    let message = produce("text", &file.repeat(2), &["--text"]);
    assert_eq!(broker.stdout(&["consume", "text"]), b"a:1\nb:2\na:1\nb:2\n");
    assert!(!message.contains("klamm: "), "{message}");

    let message = produce("mac", "a\rb\r", &[]);
    assert!(
        message.contains("only a newline ends a record"),
        "{message}"
    );
}

#[test]
fn without_acks_a_refusal_still_fails_the_command() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "t", "--config", "cleanup.policy=compact"]);
    let args = ["--acks", "0", "--key-separator", ":"];
    let accepted = broker.produce("t", b"k:v\n", &args);
    assert!(accepted.status.success(), "{}", stderr(&accepted));
    let validated = "confluent.value.schema.validation=true";
    broker.stdout(&["topic", "create", "validated", "--config", validated]);
    // The refusal of a schema comes late, and other answers could overtake it.
    for topic in ["t"].into_iter().chain(["validated"; 20]) {
        let refused = broker.produce(topic, b"no key and no schema\n", &args);
        let message = stderr(&refused);
        assert_eq!(refused.status.code(), Some(1), "{message}");
        assert!(message.contains("--acks 1 shows its reason"), "{message}");
    }
}
