//! `klamm mirror` between real processes. The source is another Klamm, through its Kafka listener, except in `kafka`.

#![cfg(feature = "cli")]

mod acls;
mod broker;
mod cutover;
mod faults;
mod groups;
mod kafka;
mod queues;
mod records;
mod stages;
mod state;

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use klamm::client::{Client, ConsumerConfig, NewTopic, StartAt};
use klamm::model::Offset;
use klamm::protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_harness::binary::klamm;
use klamm_harness::process::Process;
use klamm_harness::wire::Wire;
use klamm_harness::{Node, WAIT_MAX, Wait, eventually};
use serde_json::Value;

/// Few partitions for the coordinators, and a compaction that starts at once.
const QUICK: [(&str, &str); 4] = [
    ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
    ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
    ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1"),
    ("KLAMM__LOG__CLEANER_BACKOFF_MS", "50"),
];

/// The arguments that all subcommands of `klamm mirror` get.
#[derive(Clone)]
struct Mirror(Vec<String>);

impl Mirror {
    fn new(source: &str, target: &str, topics: &str) -> Mirror {
        Mirror(Vec::new()).with(&[
            "--source",
            source,
            "--bootstrap",
            target,
            "--topics",
            topics,
        ])
    }

    fn with(&self, args: &[&str]) -> Mirror {
        let more = args.iter().map(ToString::to_string);
        Mirror(self.0.iter().cloned().chain(more).collect())
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = klamm();
        command.arg("mirror").args(args).args(&self.0);
        command
    }

    fn run(&self) -> Process {
        let mut command = self.command(&["run", "--interval", "100ms"]);
        command.stdout(Stdio::null());
        Process::start(command, false)
    }

    /// The exit code, and stdout followed by stderr.
    fn output(&self, args: &[&str]) -> (i32, String) {
        let output = self.command(args).stdin(Stdio::null()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat());
        (output.status.code().unwrap(), text.unwrap())
    }

    /// The command must end with this code, and print this text.
    #[track_caller]
    fn expect(&self, args: &[&str], code: i32, text: &str) -> String {
        let (found, output) = self.output(args);
        assert!(
            found == code && output.contains(text),
            "{args:?}: exit code {found}\n{output}"
        );
        output
    }

    #[track_caller]
    fn cut_over(&self) -> String {
        self.expect(
            &["cutover", "--quiet", "0s", "--wait", "60s"],
            0,
            "Cut over",
        )
    }

    fn status(&self) -> Value {
        let (_, output) = self.output(&["status", "--output", "json"]);
        serde_json::from_str(&output).unwrap_or(Value::Null)
    }

    /// Waits until all topics are mirrors, with their sources' starts and ends.
    fn await_copied(&self, running: &Process) {
        let wait = Wait::begin();
        loop {
            let status = self.status();
            let is_equal = |it: &Value| {
                it["source_end"] == it["target_end"] && it["source_start"] == it["target_start"]
            };
            let is_copied = |it: &Value| {
                it["state"] == "mirror" && it["partitions"].as_array().unwrap().iter().all(is_equal)
            };
            let has_no_problems = status["problems"] == Value::Array(Vec::new());
            if has_no_problems && status["topics"].as_array().unwrap().iter().all(is_copied) {
                return;
            }
            wait.pause(format!("{status:#}\n{}", running.log()));
        }
    }

    /// Runs a mirror until it has copied everything, and kills it.
    fn copy(&self) -> String {
        let running = self.run();
        self.await_copied(&running);
        running.log()
    }
}

/// A source and a target of one node each.
struct Pair {
    source: Node,
    target: Node,
}

impl Pair {
    fn start() -> Pair {
        Pair::start_with(&[])
    }

    fn start_with(settings: &[(&str, &str)]) -> Pair {
        let settings = [&QUICK, settings].concat();
        let [mut source, mut target] = [(); 2].map(|()| Node::launch_with(&settings));
        source.await_listening();
        target.await_listening();
        Pair { source, target }
    }

    fn mirror(&self, topics: &str) -> Mirror {
        Mirror::new(&self.source.kafka, &self.target.address, topics)
    }

    fn wires(&self) -> (Wire, Wire) {
        (wire(&self.source), wire(&self.target))
    }

    async fn clients(&self) -> (Client, Client) {
        let connect = async |node: &Node| Client::connect(&*node.address).await.unwrap();
        (connect(&self.source).await, connect(&self.target).await)
    }
}

fn wire(node: &Node) -> Wire {
    Wire::connect(node.address.parse().unwrap()).unwrap()
}

async fn create(client: &Client, name: &str, partitions: i32, configs: &[(&str, &str)]) {
    let topic = NewTopic {
        name: name.into(),
        partitions: Some(partitions),
        configs: configs
            .iter()
            .map(|it| (it.0.into(), it.1.into()))
            .collect(),
        ..NewTopic::default()
    };
    client.admin().create_topic(&topic).await.unwrap();
}

/// All that a consumer sees of a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    headers: Vec<(String, Option<String>)>,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The committed records of a topic, by partition and offset.
async fn read(client: &Client, topic: &str) -> Vec<Record> {
    let mut all = Vec::new();
    for (partition, end) in client
        .admin()
        .list_offsets(topic, LATEST_TIMESTAMP)
        .await
        .unwrap()
    {
        let mut consumer = client.consumer(ConsumerConfig::default());
        consumer
            .assign(topic, partition, StartAt::Beginning)
            .await
            .unwrap();
        let deadline = Instant::now() + WAIT_MAX;
        while consumer.position(topic, partition).unwrap_or(Offset::ZERO) < end {
            assert!(
                Instant::now() < deadline,
                "{topic}-{partition} doesn't reach {end}"
            );
            for batch in &consumer.poll(Duration::from_millis(100)).await.unwrap() {
                all.extend(batch.records().map(|it| {
                    Record {
                        partition,
                        offset: it.offset.0,
                        timestamp: it.timestamp.0,
                        key: it.key.map(text),
                        value: it.value.map(text),
                        headers: it
                            .headers
                            .iter()
                            .map(|it| (it.key.into(), it.value.map(text)))
                            .collect(),
                    }
                }));
            }
        }
    }
    all
}

/// Both clusters have the same records in the topic. Returns them.
async fn assert_same(source: &Client, target: &Client, topic: &str) -> Vec<Record> {
    let (expected, found) = (read(source, topic).await, read(target, topic).await);
    let counts = (expected.len(), found.len());
    assert!(
        expected == found,
        "{topic} differs, with {counts:?} records"
    );
    found
}

/// Waits until the process has printed this text.
fn await_output(process: &Process, text: &str) {
    eventually(text, || process.log().contains(text));
}
