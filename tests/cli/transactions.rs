//! `klamm txn`, and transactions in the other commands.

use std::io::Write;
use std::process::{Child, Stdio};

use klamm::model::{ProducerIdentity, Timestamp};
use klamm::record::{BatchBuilder, Codec, ProducerStamp};
use klamm_harness::eventually;
use klamm_harness::log_files::{batches, log_dirs};
use klamm_harness::process::signal;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use serde_json::{Value, json};

use super::{Broker, data_dir, stderr};

const TOPIC: &str = "t";

impl Broker {
    fn text(&self, args: &[&str]) -> String {
        String::from_utf8(self.stdout(args)).unwrap()
    }

    fn transactions(&self, args: &[&str]) -> Value {
        self.json(&[&["txn"], args, &["--output", "json"]].concat())
    }

    /// The transaction that holds the last stable offset, or null.
    fn holder(&self) -> Value {
        let described = self.json(&["topic", "describe", TOPIC, "--output", "json"]);
        described["partitions"][0]["open_transaction"].clone()
    }

    fn until_stable(&self) {
        eventually("the last stable offset is at the end", || {
            self.holder().is_null()
        });
    }

    /// A `klamm produce --transaction` that has written this line, and waits for more.
    fn open_transaction(&self, line: &str) -> Child {
        let mut command = self.klamm(&["produce", TOPIC, "--transaction"]);
        let command = command.stdin(Stdio::piped()).stderr(Stdio::piped());
        let mut producer = command.spawn().unwrap();
        writeln!(producer.stdin.as_mut().unwrap(), "{line}").unwrap();
        eventually("the transaction is open", || !self.holder().is_null());
        producer
    }
}

#[test]
fn produce_writes_all_of_its_input_or_nothing() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&[
        "topic",
        "create",
        TOPIC,
        "--config",
        "max.message.bytes=1000",
    ]);
    let partition = log_dirs(dir.path()).remove(0);
    let output = broker.produce(TOPIC, b"a\nb\n", &["--transaction"]);
    assert!(
        stderr(&output).starts_with("2 records committed"),
        "{}",
        stderr(&output)
    );
    broker.until_stable();

    let mut failing = broker.open_transaction("before a long line");
    writeln!(failing.stdin.take().unwrap(), "{}", "x".repeat(2000)).unwrap();
    let output = failing.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("line 2"), "{}", stderr(&output));
    broker.until_stable();

    // Long before its timeout of 15 minutes.
    let mut killed = broker.open_transaction("killed");
    killed.kill().unwrap();
    killed.wait().unwrap();
    broker.until_stable();

    assert_eq!(broker.text(&["consume", TOPIC]), "a\nb\n");
    let all = broker.text(&["consume", TOPIC, "--isolation", "read_uncommitted"]);
    assert_eq!(all, "a\nb\nbefore a long line\nkilled\n");
    let dump = broker.text(&["log", "dump", partition.to_str().unwrap()]);
    let count = |text: &str| dump.matches(text).count();
    assert_eq!(
        (count("commit marker of"), count("abort marker of")),
        (1, 2),
        "{dump}"
    );
    assert!(count("transaction of producer") >= 3, "{dump}");
}

#[test]
fn ctrl_c_aborts_though_it_ends_the_input_too() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", TOPIC]);
    let mut producer = broker.open_transaction("interrupted");
    let pid = Pid::from_child(&producer);
    // It finds both when it continues.
    signal(&producer, Signal::STOP);
    waitid(WaitId::Pid(pid), WaitIdOptions::STOPPED).unwrap();
    drop(producer.stdin.take());
    signal(&producer, Signal::INT);
    signal(&producer, Signal::CONT);
    let output = producer.wait_with_output().unwrap();
    assert!(
        stderr(&output).contains("0 records committed"),
        "{}",
        stderr(&output)
    );
    broker.until_stable();
    assert_eq!(broker.text(&["consume", TOPIC]), "");
}

#[test]
fn an_open_transaction_is_shown_and_aborted_by_its_id() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", TOPIC]);
    assert_eq!(broker.transactions(&["list"]), json!([]));
    broker.produce(TOPIC, b"before\n", &[]);
    let producer = broker.open_transaction("open");
    broker.produce(TOPIC, b"after\n", &[]);

    let listed = &broker.transactions(&["list", "--older", "0s"])[0];
    assert_eq!(listed["state"], "Ongoing");
    assert_eq!(listed["partitions"], json!({ TOPIC: [0] }));
    assert_eq!(broker.transactions(&["list", "--older", "1h"]), json!([]));
    let (id, producer_id) = (
        listed["transactional_id"].as_str().unwrap(),
        &listed["producer_id"],
    );
    let holder = json!({"last_stable_offset": 1, "behind": 2, "producer_id": producer_id, "transactional_id": id});
    assert_eq!(broker.holder(), holder);
    assert!(broker.text(&["topic", "describe", TOPIC]).contains(id));
    assert!(
        broker
            .text(&["txn", "describe", id])
            .contains("Ongoing, open for")
    );
    let output = broker.run(&["consume", TOPIC]);
    assert_eq!(output.stdout, b"before\n");
    let note = stderr(&output);
    assert!(
        note.contains("open transaction in partition 0 (at offset 1)"),
        "{note}"
    );
    assert_eq!(broker.text(&["consume", TOPIC, "--from", "2"]), "");

    assert_eq!(broker.transactions(&["hanging"]), json!([]));
    let producer_id = producer_id.to_string();
    let here = [
        "txn",
        "abort",
        "--topic",
        TOPIC,
        "--partition",
        "0",
        "--producer",
        &producer_id,
    ];
    let refusal = broker.failure(&here);
    assert!(
        refusal.contains(&format!("klamm txn abort {id}")),
        "{refusal}"
    );
    let unknown = broker.failure(&["txn", "abort", "nobody"]);
    assert!(unknown.contains("no transactional id nobody"), "{unknown}");
    let incomplete = broker.run(&["txn", "abort", "--topic", TOPIC]);
    assert_eq!(incomplete.status.code(), Some(2));

    let report = broker.text(&["txn", "abort", id]);
    assert!(report.contains("unless its commit had begun"), "{report}");
    assert_eq!(broker.text(&["consume", TOPIC]), "before\nafter\n");
    let again = broker.failure(&["txn", "abort", id]);
    assert!(again.contains("no open transaction"), "{again}");
    let output = producer.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(
        stderr(&output).contains("administrator"),
        "{}",
        stderr(&output)
    );
}

#[test]
fn a_hanging_transaction_is_found_and_aborted_in_its_partition() {
    let dir = data_dir();
    let mut broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", TOPIC]);
    broker.produce(TOPIC, b"before\n", &[]);
    broker.kill();

    // No broker accepts a batch that no coordinator knows, so it is put into the file.
    let mut builder = BatchBuilder::default();
    builder.append(Timestamp::now(), None, Some(b"hanging"), &[]);
    let stamp = ProducerStamp {
        base_sequence: 0,
        ..ProducerStamp::without_sequence(ProducerIdentity {
            id: 777_777,
            epoch: 3,
        })
    };
    let mut batch = builder
        .build_transactional(Codec::None, stamp)
        .unwrap()
        .to_vec();
    let partition = log_dirs(dir.path()).remove(0);
    let log = batches(&partition);
    // The base offset and the leader epoch.
    batch[..8].copy_from_slice(&1_i64.to_be_bytes());
    batch[12..16].copy_from_slice(&log[12..16]);
    std::fs::write(
        partition.join(format!("{:020}.log", 0)),
        [log, batch].concat(),
    )
    .unwrap();

    let broker = Broker::start(dir.path());
    broker.produce(TOPIC, b"after\n", &[]);
    assert_eq!(broker.text(&["consume", TOPIC]), "before\n");
    let hanging = broker.text(&["txn", "hanging", "--topic", TOPIC]);
    let (_, command) = hanging.trim_end().rsplit_once("klamm ").expect(&hanging);
    assert_eq!(
        command,
        "txn abort --topic t --partition 0 --producer 777777"
    );
    let command: Vec<&str> = command.split(' ').collect();
    broker.stdout(&command);
    assert_eq!(broker.text(&["consume", TOPIC]), "before\nafter\n");
    assert!(broker.failure(&command).contains("no open transaction"));
}
