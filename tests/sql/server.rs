//! A test's own broker, and the records in it.

use std::ops::Deref;

use klamm::client::{Client, NewTopic, ProducerConfig, ProducerRecord};
use klamm_harness::sql::User;
use klamm_harness::{Node, eventually, http};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

pub const SETTINGS: &[(&str, &str)] = &[
    ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
    ("KLAMM__GROUPS__MIN_SESSION_TIMEOUT_MS", "1000"),
    ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
    ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "3"),
    // Retention would delete records whose timestamps are in 1970.
    ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "86400000"),
];

/// Dereferences to a user who doesn't log in.
pub struct Server {
    pub node: Node,
    user: User,
}

impl Server {
    pub fn start() -> Server {
        Server::start_with(&[])
    }

    pub fn start_with(settings: &[(&str, &str)]) -> Server {
        let node = Node::start_with(&[SETTINGS, settings].concat());
        let user = User::new(&node.address, &format!("http://{}", node.http));
        await_ready(&node);
        Server { node, user }
    }

    /// Each call has its own client, since nothing serves its connections in between.
    pub fn with_client<T>(&self, action: impl AsyncFnOnce(Client) -> T) -> T {
        runtime()
            .block_on(async { action(Client::connect(&*self.node.address).await.unwrap()).await })
    }

    pub fn create(&self, name: &str, partitions: i32) {
        let topic = NewTopic {
            name: name.into(),
            partitions: Some(partitions),
            ..NewTopic::default()
        };
        self.with_client(async |it| it.admin().create_topic(&topic).await.unwrap());
    }

    pub fn topics(&self) -> Vec<String> {
        let topics = self.with_client(async |it| it.admin().list_topics().await.unwrap());
        topics.iter().map(|it| it.name.to_string()).collect()
    }

    pub fn write<'a>(&self, records: impl IntoIterator<Item = ProducerRecord<'a>>) {
        self.with_client(async |it| write(&it, records).await);
    }

    /// Writes each line as a [`record`] to the first partition.
    pub fn send(&self, topic: &str, lines: &[impl AsRef<str>]) {
        self.write(
            lines
                .iter()
                .map(|it| record(topic, it.as_ref()).partition(0)),
        );
    }

    /// Creates a topic with one partition and these lines.
    pub fn fill(&self, topic: &str, lines: &[impl AsRef<str>]) {
        self.create(topic, 1);
        self.send(topic, lines);
    }

    /// Registers the schema, whose type follows from the file's name, and encodes the value with it.
    #[track_caller]
    pub fn send_encoded(&self, topic: &str, file: &str, schema: &str, value: &Value) {
        self.write_file(file, schema);
        self.klamm(
            &["produce", topic, "--value-schema", file],
            &value.to_string(),
        )
        .stdout();
    }

    /// The committed records, as `klamm consume` shows them.
    #[track_caller]
    pub fn consume(&self, topic: &str) -> Vec<Value> {
        self.klamm(&["consume", topic, "--output", "json"], "")
            .objects()
    }
}

impl Deref for Server {
    type Target = User;

    fn deref(&self) -> &User {
        &self.user
    }
}

pub fn await_ready(node: &Node) {
    eventually("the broker is ready", || {
        matches!(
            http::request(node.http, "GET", "/health/ready", ""),
            Ok((200, _))
        )
    });
}

pub fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// From `VALUE`, `KEY|VALUE`, or `KEY|` for a tombstone.
pub fn record<'a>(topic: &'a str, line: &'a str) -> ProducerRecord<'a> {
    let record = ProducerRecord::to(topic);
    match line.split_once('|') {
        Some((key, "")) => record.key(key.as_bytes()),
        Some((key, value)) => record.key(key.as_bytes()).value(value.as_bytes()),
        None => record.value(line.as_bytes()),
    }
}

/// Returns when all are acknowledged.
pub async fn write(client: &Client, records: impl IntoIterator<Item = ProducerRecord<'_>>) {
    let producer = client.producer(ProducerConfig::default());
    for record in records {
        drop(producer.send(record).await.unwrap());
    }
    producer.close().await;
    assert_eq!(producer.first_error(), None);
}

/// JSON objects with the field `n`.
pub fn numbers(numbers: impl IntoIterator<Item = i64>) -> Vec<String> {
    numbers
        .into_iter()
        .map(|n| format!(r#"{{"n":{n}}}"#))
        .collect()
}
