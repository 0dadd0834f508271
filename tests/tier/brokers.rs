//! [`Brokers`]: a cluster that uploads and deletes without delay, and its command line.

use std::fs;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use klamm::model::{BrokerId, PartitionId, TransactionVersion};
use klamm::protocol::create_topics;
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::raw_producer::{RawProducer, STATE_PARTITIONS};
use klamm_harness::requests::create_request;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, Connect, Node};
use serde_json::json;

use crate::topic::{START, Topic, old};
use crate::{Output, PROBLEMS, poll};

pub const UPLOAD_INTERVAL: &str = "KLAMM__REMOTE__UPLOAD_INTERVAL_MS";
pub const HOURLY: (&str, &str) = (UPLOAD_INTERVAL, "3600000");
pub const ONE_POINT: (&str, &str) = ("KLAMM__REMOTE__KEEP_POINTS_MS", "0");
pub const SCRUBS: (&str, &str) = ("KLAMM__REMOTE__SCRUB_INTERVAL_MS", "200");
pub const SLEEPS: (&str, &str) = ("KLAMM__LOG__SLEEP_AFTER_MS", "200");
pub const DISK_PERCENT_MAX: &str = "KLAMM__REMOTE__BACKLOG_DISK_PERCENT_MAX";

const COMMON: [(&str, &str); 10] = [
    (UPLOAD_INTERVAL, "100"),
    // The machine's own disk may be nearly full.
    (DISK_PERCENT_MAX, "100"),
    ("KLAMM__REMOTE__GARBAGE_DELAY_MS", "200"),
    ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "100"),
    (STATE_PARTITIONS, "1"),
    // Fewer heartbeats take less CPU time.
    ("KLAMM__CLUSTER__BROKER_HEARTBEAT_INTERVAL_MS", "500"),
    ("KLAMM__CLUSTER__BROKER_SESSION_TIMEOUT_MS", "3000"),
    ("KLAMM__METADATA__HEARTBEAT_MS", "300"),
    ("KLAMM__METADATA__ELECTION_TIMEOUT_MIN_MS", "1000"),
    ("KLAMM__METADATA__ELECTION_TIMEOUT_MAX_MS", "2000"),
];

pub struct Brokers(Cluster);

/// A restore point, as the command line names it.
pub struct Point {
    pub cluster: String,
    pub time: String,
}

impl Brokers {
    /// Returns when all nodes have reached the bucket.
    pub fn start(nodes: usize, settings: &[(&str, &str)]) -> Brokers {
        let brokers = Brokers::start_without_waiting(nodes, settings);
        poll(|| brokers.refusal_of_tiering(), Option::is_none);
        brokers
    }

    pub fn start_without_waiting(nodes: usize, settings: &[(&str, &str)]) -> Brokers {
        let settings = [&COMMON, settings].concat();
        let cluster = match nodes {
            1 => Cluster::start_single(&settings),
            _ => Cluster::start_with(nodes, |_, _, address| address.into(), &settings),
        };
        Brokers(cluster.when_active())
    }

    /// Why no tiered topic could be created now.
    pub fn refusal_of_tiering(&self) -> Option<String> {
        let mut request = create_request("probe", 1, &[("remote.storage.enable", "true")]);
        request.validate_only = true;
        let result = self
            .wire(1)
            .call::<create_topics::Api>(&request)
            .topics
            .remove(0);
        (!result.error_code.is_ok()).then(|| format!("{result:?}"))
    }

    /// A connection to a node's native listener.
    pub fn wire(&self, node: i32) -> Wire {
        Wire::connect(self.nodes()[node as usize - 1].address.parse().unwrap()).unwrap()
    }

    pub fn try_run(&self, line: &str) -> Output {
        Output::of(Connect::of_cluster(self).klamm(&[]), line)
    }

    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        let output = self.try_run(line);
        output.expect(0, "");
        output.text
    }

    /// Runs `klamm backup now`.
    #[track_caller]
    pub fn back_up(&self) -> Point {
        let text = self.run("backup now");
        let time = text.lines().next().unwrap().rsplit(' ').next().unwrap();
        let list = self.run("backup list");
        let line = list
            .lines()
            .find(|line| line.starts_with(time))
            .expect(&list);
        Point {
            cluster: line.rsplit(' ').next().unwrap().into(),
            time: time.into(),
        }
    }

    /// The options are those of `klamm topic create`.
    #[track_caller]
    pub fn create(&self, name: &'static str, options: &str) -> Topic {
        self.run(&format!("topic create {name} -c retention.ms=-1 {options}"));
        Topic::of(self, name)
    }

    /// Its replicas keep what [`Topic::write_recent`] writes, and delete older records once they are uploaded.
    #[track_caller]
    pub fn create_tiered(&self, name: &'static str, options: &str) -> Topic {
        self.create(
            name,
            &format!("-c remote.storage.enable=true -c local.retention.ms=1d {options}"),
        )
    }

    /// Makes the leader delete all of its records, however recent they are.
    pub fn evict(&self, topic: &Topic) {
        self.run(&format!(
            "topic alter {} -c local.retention.bytes=0",
            topic.name
        ));
        topic.await_state(|it| it.local_start == it.end);
        self.run(&format!(
            "topic alter {} --default local.retention.bytes",
            topic.name
        ));
    }

    /// Gives the topic these replicas, and waits until they are in sync.
    pub fn reassign(&self, topic: &Topic, replicas: &[i32]) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let partition = json!({"topic": topic.name, "partition": 0, "replicas": replicas});
        fs::write(
            &file,
            json!({"version": 1, "partitions": [partition]}).to_string(),
        )
        .unwrap();
        self.run(&format!(
            "topic reassign execute --file {}",
            file.path().display()
        ));
        self.await_replicas(topic, replicas);
    }

    pub fn await_replicas(&self, topic: &Topic, replicas: &[i32]) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime
            .unwrap()
            .block_on(self.0.await_replicas(topic.name, replicas));
    }

    /// Returns when the node has removed the topic's first segment from its disk, so that a crash doesn't bring it back.
    pub fn await_removal(&mut self, node: i32, topic: &Topic) {
        let log = self.node(node).log_dir(PartitionId {
            topic_id: topic.id,
            partition: 0,
        });
        let first_segment = log.join(format!("{:020}.log", 0));
        poll(|| first_segment.exists(), |exists| !exists);
    }

    /// Returns when retention has run on this node.
    pub fn await_retention(&self, node: i32) {
        self.await_retention_with(&format!("--replicas {node}"));
    }

    /// The options are those of the topic that shows it.
    pub fn await_retention_with(&self, options: &str) {
        self.run(&format!(
            "topic create witness -c retention.ms=1d {options}"
        ));
        let witness = Topic::of(self, "witness");
        for end in [1, 2] {
            witness.write(end - 1..end, old);
            witness.await_offset(START, end);
        }
    }

    pub fn producer(&self, transactional_id: &str) -> RawProducer {
        RawProducer::init(
            &RawCluster::of(self),
            transactional_id,
            TransactionVersion::V2,
            Duration::from_secs(600),
        )
    }

    /// Waits until `klamm backup status` fails, and says this.
    #[track_caller]
    pub fn await_problem(&self, text: &str) {
        poll(
            || self.try_run("backup status"),
            |it| it.code == PROBLEMS && it.text.contains(text),
        );
    }

    #[track_caller]
    pub fn await_no_problem(&self) {
        poll(|| self.try_run("backup status"), |it| it.code == 0);
    }

    pub fn node(&mut self, id: i32) -> &mut Node {
        self.0.node(BrokerId(id))
    }
}

impl Deref for Brokers {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl DerefMut for Brokers {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.0
    }
}
