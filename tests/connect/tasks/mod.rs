//! What the runtime does for every source and sink, shown with the connectors for files.

mod errors;
mod pacing;
mod rights;
mod sinks;
mod sources;

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use klamm::client::{Admin, Client, NewTopic};
use klamm_harness::connect::{STRING_CONVERTER, append};
use klamm_harness::{Cluster, Connect, Node, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// Brokers with a directory that the connectors of all of them may use, and a client with all rights.
struct Site<Brokers = Node> {
    brokers: Brokers,
    connect: Connect,
    client: Client,
    runtime: Runtime,
    files: TempDir,
}

impl Site {
    fn start() -> Site {
        Site::start_with(&[])
    }

    fn start_with(settings: &[(&str, &str)]) -> Site {
        Site::new(|common| {
            let node = Node::start_with(&[common, settings].concat());
            (Connect::of(&node), node.address.clone(), node)
        })
    }
}

impl Site<Cluster> {
    fn start_cluster() -> Site<Cluster> {
        Site::new(|common| {
            let cluster =
                Cluster::start_with(3, |_, _, address| address.to_owned(), common).when_active();
            (Connect::of_cluster(&cluster), cluster.bootstrap(), cluster)
        })
    }
}

impl<Brokers> Site<Brokers> {
    fn new(start: impl FnOnce(&[(&str, &str)]) -> (Connect, String, Brokers)) -> Site<Brokers> {
        let files = tempfile::tempdir().unwrap();
        let (connect, bootstrap, brokers) = start(&[
            (
                "KLAMM__CONNECT__WRITE_DIRECTORIES",
                files.path().to_str().unwrap(),
            ),
            ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
            ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
            ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1"),
        ]);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let client = runtime.block_on(Client::connect(&*bootstrap)).unwrap();
        Site {
            brokers,
            connect,
            client,
            runtime,
            files,
        }
    }

    fn admin<T, E: std::fmt::Debug>(&self, call: impl AsyncFnOnce(Admin) -> Result<T, E>) -> T {
        self.runtime.block_on(call(self.client.admin())).unwrap()
    }

    fn create_topic(&self, name: &str, configs: &[(&str, &str)]) {
        let configs = configs
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()));
        let topic = NewTopic {
            name: name.into(),
            configs: configs.collect(),
            ..NewTopic::default()
        };
        self.admin(async |admin| admin.create_topic(&topic).await);
    }

    /// Runs the command line, which must succeed.
    fn klamm(&self, arguments: &str) -> String {
        let output = self
            .connect
            .klamm(&Vec::from_iter(arguments.split(' ')))
            .output()
            .unwrap();
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    /// Copies the file with the topic's name to the topic.
    fn source(&self, topic: &str, more: Value) -> Value {
        let config = json!({ "connector.class": "FileStreamSource", "topic": topic, "scan.interval.ms": 10 });
        self.config(topic, config, more)
    }

    /// Copies topics to the file `out`. A member that isn't replaced or removed outlasts the test.
    fn sink(&self, more: Value) -> Value {
        let config = json!({ "connector.class": "FileStreamSink", "consumer.override.session.timeout.ms": 600_000 });
        self.config("out", config, more)
    }

    fn config(&self, file: &str, mut config: Value, more: Value) -> Value {
        config["file"] = json!(self.file(file));
        config["value.converter"] = STRING_CONVERTER.into();
        config
            .as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        config
    }

    fn append(&self, file: &str, lines: &[impl AsRef<str>]) {
        append(self.file(file), text_of(lines));
    }

    /// Waits until the sink has written at least this many lines, and returns all.
    fn await_output(&self, count: usize) -> Vec<String> {
        let read = || fs::read_to_string(self.file("out")).unwrap_or_default();
        eventually("the sink has written its lines", || {
            read().matches('\n').count() >= count
        });
        read().lines().map(str::to_owned).collect()
    }

    fn offsets(&self, connector: &str) -> Value {
        let path = format!("/connectors/{connector}/offsets");
        self.connect.ok("GET", &path, &Value::Null)["offsets"].clone()
    }

    /// Waits until a sink has committed this offset of its first partition.
    fn await_offset(&self, connector: &str, offset: i64) {
        eventually("the offset is committed", || {
            self.offsets(connector)[0]["offset"]["kafka_offset"] == offset
        });
    }

    /// Stops a connector, sends a request for its offsets, and resumes it.
    fn change_offsets(&self, connector: &str, method: &str, body: &Value) {
        self.connect.act(connector, "stop");
        self.connect
            .ok(method, &format!("/connectors/{connector}/offsets"), body);
        self.connect.act(connector, "resume");
    }
}

/// The text of a file with these lines.
fn text_of(lines: &[impl AsRef<str>]) -> String {
    lines
        .iter()
        .flat_map(|line| [line.as_ref(), "\n"])
        .collect()
}

fn numbers(range: Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

/// The body that sets a sink's offset of a topic's first partition.
fn sink_offset(topic: &str, offset: i64) -> Value {
    json!({ "offsets": [{ "partition": { "kafka_topic": topic, "kafka_partition": 0 }, "offset": { "kafka_offset": offset } }] })
}
