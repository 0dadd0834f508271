//! Manages connectors through the REST API, and reads and writes their topics. All of it blocks.

use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use klamm_client::{
    Client, ClientError, ConsumerConfig, NewTopic, ProducerConfig, ProducerRecord, StartAt,
};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use serde_json::{Value, json};

use crate::node::free_address;
use crate::process::Process;
use crate::raw_producer::STATE_PARTITIONS;
use crate::wait::retry;
use crate::{Cluster, Node, WAIT_MAX, binary, http};

pub const STRING_CONVERTER: &str = "org.apache.kafka.connect.storage.StringConverter";
/// The first source would have to wait for 50 partitions.
pub const FEW_PARTITIONS: (&str, &str) = (STATE_PARTITIONS, "3");
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The first start downloads Kafka.
const JAVA_START_MAX: Duration = Duration::from_secs(300);

/// The addresses of a node or a cluster, which stay valid while nodes are killed and restarted.
#[derive(Clone)]
pub struct Connect {
    http: Vec<SocketAddr>,
    bootstrap: String,
}

/// A committed record of a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    pub partition: i32,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

impl Stored {
    /// The value, which must be text.
    pub fn text(&self) -> &str {
        str::from_utf8(self.value.as_deref().expect("it has a value")).expect("it is text")
    }

    /// The value, which must be JSON or null.
    pub fn json(&self) -> Value {
        let value = self.value.as_deref().map(serde_json::from_slice);
        value.unwrap_or(Ok(Value::Null)).expect("it is JSON")
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(other, _)| other == name)?;
        str::from_utf8(value.as_deref()?).ok()
    }
}

impl Connect {
    pub fn of(node: &Node) -> Connect {
        Connect {
            http: vec![node.http],
            bootstrap: node.address.clone(),
        }
    }

    pub fn of_cluster(cluster: &Cluster) -> Connect {
        Connect {
            http: cluster.nodes().iter().map(|node| node.http).collect(),
            bootstrap: cluster.bootstrap(),
        }
    }

    /// The command line, for these nodes.
    pub fn klamm(&self, args: &[&str]) -> Command {
        let urls = Vec::from_iter(self.http.iter().map(SocketAddr::to_string));
        let mut command = binary::klamm();
        command
            .args(args)
            .env("KLAMM_BOOTSTRAP", &self.bootstrap)
            .env("KLAMM_CONNECT_URL", urls.join(","));
        command
    }

    /// The status and body from the first node that runs and is available. A null body is sent as none.
    pub fn request(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let (status, text) = retry(&format!("{method} {path}"), || {
            let mut answers = self
                .http
                .iter()
                .filter_map(|node| http::request(*node, method, path, &body).ok());
            answers
                .find(|(status, _)| *status != 503)
                .ok_or("no node is available")
        });
        (status, serde_json::from_str(&text).unwrap_or(Value::Null))
    }

    /// The body of a request that must succeed.
    pub fn ok(&self, method: &str, path: &str, body: &Value) -> Value {
        let (status, answer) = self.request(method, path, body);
        assert!(status < 300, "{method} {path}: {status} {answer}");
        answer
    }

    /// Creates a connector, or replaces its config.
    pub fn apply(&self, name: &str, config: &Value) {
        self.ok("PUT", &format!("/connectors/{name}/config"), config);
    }

    /// The same, and waits until its tasks run.
    pub fn start(&self, name: &str, config: &Value) {
        self.apply(name, config);
        self.await_tasks(name, "RUNNING");
    }

    /// `pause`, `resume` or `stop`.
    pub fn act(&self, name: &str, action: &str) {
        self.ok("PUT", &format!("/connectors/{name}/{action}"), &json!(null));
    }

    pub fn status(&self, name: &str) -> Value {
        self.ok("GET", &format!("/connectors/{name}/status"), &json!(null))
    }

    /// Waits until the connector has tasks, all in this state, and returns them. An unexpected failure ends the test.
    pub fn await_tasks(&self, name: &str, state: &str) -> Vec<Value> {
        retry(&format!("the tasks of {name} are {state}"), || {
            let status = self.status(name);
            let tasks = status["tasks"].as_array().cloned().unwrap_or_default();
            assert!(
                state == "FAILED" || tasks.iter().all(|task| task["state"] != "FAILED"),
                "{status}"
            );
            let is_reached = !tasks.is_empty() && tasks.iter().all(|task| task["state"] == state);
            is_reached.then_some(tasks).ok_or(status.to_string())
        })
    }

    /// Waits until the connector's tasks have failed, and returns the trace of the first.
    pub fn await_failure(&self, name: &str) -> String {
        let tasks = self.await_tasks(name, "FAILED");
        tasks[0]["trace"]
            .as_str()
            .expect("it has a trace")
            .to_owned()
    }

    pub fn create_topic(&self, topic: &str, partitions: i32) {
        let new = NewTopic {
            name: topic.into(),
            partitions: Some(partitions),
            ..NewTopic::default()
        };
        self.with_client(async |client| client.admin().create_topic(&new).await)
            .expect("the topic is created");
    }

    /// Writes records without keys to the first partition.
    pub fn produce(&self, topic: &str, values: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        let values = Vec::from_iter(values);
        let records = values
            .iter()
            .map(|value| ProducerRecord::to(topic).partition(0).value(value.as_ref()));
        self.produce_records(records);
    }

    pub fn produce_records<'a>(&self, records: impl IntoIterator<Item = ProducerRecord<'a>>) {
        let written = self.with_client(async |client| {
            let producer = client.producer(ProducerConfig::default());
            let mut deliveries = Vec::new();
            for record in records {
                deliveries.push(producer.send(record).await.expect("the record is sent"));
            }
            for delivery in deliveries {
                delivery.await.expect("the record is written");
            }
            Ok(())
        });
        written.expect("a broker runs");
    }

    /// Waits until the topic has at least this many committed records, and returns all that it has.
    pub fn await_records(&self, topic: &str, count: usize) -> Vec<Stored> {
        self.read_until(topic, |records| records.len() >= count)
    }

    /// The same, as text.
    pub fn await_texts(&self, topic: &str, count: usize) -> Vec<String> {
        let records = self.await_records(topic, count);
        records
            .iter()
            .map(|record| record.text().to_owned())
            .collect()
    }

    /// Waits until the topic's committed records satisfy the condition, and returns them.
    pub fn read_until(
        &self,
        topic: &str,
        mut is_enough: impl FnMut(&[Stored]) -> bool,
    ) -> Vec<Stored> {
        retry(&format!("topic {topic} has its records"), || {
            let read = self.with_client(async |client| read(client, topic, &mut is_enough).await);
            read.map_err(|error| error.to_string())
        })
    }

    fn with_client<T>(
        &self,
        work: impl AsyncFnOnce(&Client) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime
            .expect("a runtime starts")
            .block_on(async { work(&Client::connect(&*self.bootstrap).await?).await })
    }
}

/// Starts a node with these variables, and waits for its REST API, which is ready a moment after its listeners.
pub fn start_node(settings: &[(&str, &str)]) -> Node {
    let node = Node::start_with(&[settings, &[FEW_PARTITIONS]].concat());
    Connect::of(&node).request("GET", "/connectors", &Value::Null);
    node
}

/// Appends to a file. Creates it and its directory if they are missing.
pub fn append(file: impl AsRef<Path>, contents: impl AsRef<[u8]>) {
    let directory = file.as_ref().parent().expect("it is in a directory");
    fs::create_dir_all(directory).expect("the directory is created");
    let file = File::options().append(true).create(true).open(file);
    let written = file.and_then(|mut file| file.write_all(contents.as_ref()));
    written.expect("the file is written");
}

/// Starts a worker of Kafka Connect that uses this node, and returns it with the address of its REST API. Its config is
/// `worker.properties` in the directory.
pub fn start_java_worker(directory: &Path, node: &Node) -> (Process, SocketAddr) {
    let address = free_address();
    let mut command = Command::new("tests/connect/servers/java-worker.sh");
    command.arg(directory).args([&node.kafka, &address]);
    let (mut worker, began) = (Process::start(command, true), Instant::now());
    let address = address.parse().expect("it is an address");
    while !matches!(http::request(address, "GET", "/health", ""), Ok((200, _))) {
        let may_start = worker.is_running() && began.elapsed() < JAVA_START_MAX;
        assert!(may_start, "{}", worker.log());
        std::thread::sleep(5 * POLL_INTERVAL);
    }
    (worker, address)
}

/// Continues to the end when it has enough, so that a test sees duplicates.
async fn read(
    client: &Client,
    topic: &str,
    is_enough: &mut dyn FnMut(&[Stored]) -> bool,
) -> Result<Vec<Stored>, ClientError> {
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer.assign_topic(topic, StartAt::Beginning).await?;
    let admin = client
        .admin()
        .with_isolation(klamm_client::Isolation::ReadCommitted);
    let (mut records, mut ends, started) = (Vec::new(), None, Instant::now());
    loop {
        if ends.is_none() && is_enough(&records) {
            ends = Some(admin.list_offsets(topic, LATEST_TIMESTAMP).await?);
        }
        let is_read =
            |&(partition, end): &(i32, _)| consumer.position(topic, partition) >= Some(end);
        if ends.as_ref().is_some_and(|ends| ends.iter().all(is_read)) {
            return Ok(records);
        }
        assert!(
            started.elapsed() < WAIT_MAX,
            "topic {topic} has only {} records",
            records.len()
        );
        for batch in &consumer.poll(POLL_INTERVAL).await? {
            records.extend(batch.records().map(|record| {
                Stored {
                    partition: batch.partition(),
                    key: record.key.map(Vec::from),
                    value: record.value.map(Vec::from),
                    headers: (record.headers.raw())
                        .map(|(name, value)| {
                            (String::from_utf8_lossy(name).into(), value.map(Vec::from))
                        })
                        .collect(),
                }
            }));
        }
    }
}
