//! [`App`]: a broker and a state directory for the application `app`, which reads the topic `in` and writes `out`.

use std::future::Future;
use std::time::Duration;

use klamm::client::{ClientConfig, NewTopic};
use klamm_harness::{Node, WAIT_MAX};
use klamm_streams::format::{Json, Text};
use klamm_streams::{
    Client, Config, Error, Instance, Status, Stream, Timestamp, Topic, Topology, Windows,
};
use tempfile::TempDir;

use crate::topics::{Reader, record, write};

pub const SECOND: Duration = Duration::from_secs(1);

pub struct App {
    pub node: Node,
    pub client: Client,
    state: TempDir,
}

impl App {
    /// The input has this many partitions.
    pub async fn new(partitions: i32) -> App {
        App::with_settings(partitions, &[]).await
    }

    pub async fn with_settings(partitions: i32, settings: &[(&str, &str)]) -> App {
        let filter = env_logger::Env::new().default_filter_or("warn");
        _ = env_logger::Builder::from_env(filter)
            .is_test(true)
            .try_init();
        let quick = [
            ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
            ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "3"),
            ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
            // Retention would delete the records whose timestamps are in 1970.
            ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "86400000"),
        ];
        let node = Node::start_with(&[&quick, settings].concat());
        let client = Client::connect(ClientConfig {
            metadata_age_max: SECOND,
            // The broker listens before it is ready to answer.
            connect_timeout: WAIT_MAX,
            ..ClientConfig::from(&*node.address)
        })
        .await
        .unwrap();
        let app = App {
            node,
            client,
            state: TempDir::new().unwrap(),
        };
        app.create("in", partitions, &[]).await;
        app
    }

    pub async fn create(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        let topic = NewTopic {
            name: name.into(),
            partitions: Some(partitions),
            configs: configs
                .iter()
                .map(|&(key, value)| (key.into(), value.into()))
                .collect(),
            ..NewTopic::default()
        };
        self.client.admin().create_topic(&topic).await.unwrap();
    }

    pub fn config(&self) -> Config {
        self.config_on("first disk")
    }

    /// No partition becomes idle, so results don't depend on the machine's speed.
    pub fn config_on(&self, disk: &str) -> Config {
        Config::new("app")
            .state_dir(self.state.path().join(disk))
            .idle_timeout(Duration::MAX)
    }

    pub async fn start(&self, topology: &Topology, config: Config) -> Instance {
        topology.start(&self.client, config).await.unwrap()
    }

    /// Runs an instance until it has processed this many records.
    pub async fn process(&self, topology: &Topology, config: Config, records: u64) -> Status {
        let instance = self.start(topology, config).await;
        let status = await_records(&instance, records).await;
        instance.stop().await.unwrap();
        status
    }

    /// Runs an instance that fails, at its start or later.
    pub async fn failure(&self, topology: &Topology) -> Error {
        match topology.start(&self.client, self.config()).await {
            Ok(instance) => in_time(instance.failed()).await,
            Err(error) => error,
        }
    }

    pub async fn send(&self, lines: &[&str]) {
        write(&self.client, lines.iter().map(|it| record("in", it))).await;
    }

    /// Each with its timestamp, to the first partition.
    pub async fn send_at(&self, lines: &[(&str, i64)]) {
        let records = lines
            .iter()
            .map(|(line, time)| record("in", line).partition(0).timestamp(Timestamp(*time)));
        write(&self.client, records).await;
    }

    /// All records of the topic, once it has at least this many.
    pub async fn read(&self, topic: &str, count: usize) -> Vec<String> {
        let mut reader = Reader::new(&self.client, topic).await;
        reader.await_lines(count).await;
        reader.finish().await
    }

    /// Waits until these are all the results so far.
    pub async fn expect(&self, lines: &[&str]) {
        assert_eq!(self.read("out", lines.len()).await, lines);
    }
}

pub async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, future)
        .await
        .expect("it takes too long")
}

/// Waits until it has committed this many input records.
pub async fn await_records(instance: &Instance, count: u64) -> Status {
    in_time(instance.wait_for(|it| it.counters.records >= count))
        .await
        .unwrap()
}

#[track_caller]
pub fn assert_mentions(error: Error, text: &str) {
    assert!(error.to_string().contains(text), "{error}");
}

pub type Numbers = Stream<String, u64>;

pub fn numbers(topic: &str) -> Topic<String, u64> {
    Topic::new(topic, Text, Json)
}

/// These operators between the input and the output.
pub fn pipe(operators: impl FnOnce(Numbers) -> Numbers) -> Topology {
    let topology = Topology::new();
    operators(topology.stream(&numbers("in"))).to(&numbers("out"));
    topology
}

pub fn counts(input: Numbers) -> Numbers {
    input.count("counts").updates()
}

/// Their keys are `KEY@START`.
pub fn final_counts(input: Numbers, windows: Windows) -> Numbers {
    let counts = input.windows(windows).final_results().count("windows");
    counts
        .updates()
        .key_by(|window, _| format!("{}@{}", window.key, window.start.0))
}
