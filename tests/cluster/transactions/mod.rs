//! Transactions on three nodes, in both protocols, request by request.

mod compaction;
mod failures;
mod late_requests;

use std::time::Duration;

use klamm::client::Client;
use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{BrokerId, ErrorCode, TransactionVersion};
use klamm::protocol::offset_fetch::{self, OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use klamm_harness::raw_cluster::{RawCluster, Role};
use klamm_harness::raw_producer::{PROTOCOLS, RawProducer, STATE_PARTITIONS, STATE_TOPIC};
use klamm_harness::{Cluster, NODES, eventually};

/// No test takes so long.
const NO_TIMEOUT: Duration = Duration::from_secs(600);
const GROUP: &str = "copiers";

/// A cluster in which one node coordinates all transactions.
struct Testbed {
    cluster: Cluster,
    client: Client,
    raw: RawCluster,
    coordinator: BrokerId,
    others: [BrokerId; 2],
}

impl Testbed {
    async fn start() -> Testbed {
        Testbed::start_with(|_, _, address| address.into()).await
    }

    /// With a route as for [`Cluster::start_with`].
    async fn start_with(route: impl FnMut(BrokerId, BrokerId, &str) -> String) -> Testbed {
        let settings = [
            (STATE_PARTITIONS, "1"),
            ("KLAMM__LOG__CLEANER_BACKOFF_MS", "100"),
        ];
        let cluster = Cluster::start_with(NODES.len(), route, &settings);
        let (client, raw) = (cluster.client().await, RawCluster::of(&cluster));
        raw.find(Role::TransactionCoordinator("any"));
        cluster.await_in_sync(STATE_TOPIC).await;
        let coordinator = cluster.leader(&client, STATE_TOPIC).await;
        let mut others = NODES.into_iter().filter(|id| *id != coordinator);
        Testbed {
            others: [others.next().unwrap(), others.next().unwrap()],
            cluster,
            client,
            raw,
            coordinator,
        }
    }

    /// Creates a topic with one partition that this node leads and all nodes have.
    async fn create(&self, topic: &str, leader: BrokerId) {
        let mut replicas = NODES.map(|id| id.0);
        replicas.rotate_left(leader.0 as usize - 1);
        self.cluster.create_on(&self.client, topic, &replicas).await;
        self.cluster.await_leader(topic, leader).await;
    }

    /// Its transactional id is the protocol's name.
    fn producer(&self, protocol: TransactionVersion) -> RawProducer {
        RawProducer::init(&self.raw, &format!("{protocol:?}"), protocol, NO_TIMEOUT)
    }

    /// Waits until no transaction is open in these topics, and compares their committed records.
    #[track_caller]
    fn assert_committed(&self, topics: &[&str], expected: &[&str]) {
        for topic in topics {
            let log = self.raw.read_stable(topic, 0);
            assert_eq!(log.values(), expected, "{topic}");
        }
    }

    /// The group's offset of a topic, once none is pending.
    fn stable_offset(&self, topic: &str) -> i64 {
        let request = offset_fetch::Request {
            groups: vec![OffsetFetchRequestGroup {
                group_id: GROUP.into(),
                topics: Some(vec![OffsetFetchRequestTopic {
                    name: topic.into(),
                    partition_indexes: vec![0],
                    ..Default::default()
                }]),
                ..Default::default()
            }],
            require_stable: true,
            ..Default::default()
        };
        let code = |response: &offset_fetch::Response| match &response.groups[0] {
            group if group.error_code != ErrorCode::None => group.error_code,
            group => group.topics[0].partitions[0].error_code,
        };
        let role = Role::GroupCoordinator(GROUP);
        let response = self.raw.call::<offset_fetch::Api>(role, 9, &request, code);
        assert_eq!(code(&response), ErrorCode::None);
        let offset = response.groups[0].topics[0].partitions[0].committed_offset;
        offset.0
    }
}

fn await_state(producer: &RawProducer, state: &str) {
    eventually(&format!("{} is in {state}", producer.id), || {
        producer.state() == state
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_ends_alike_in_partitions_and_offsets_on_all_nodes() {
    let testbed = Testbed::start().await;
    let topics = ["a", "b", "c"];
    for (topic, leader) in topics.into_iter().zip(NODES) {
        testbed.create(topic, leader).await;
    }
    let mut expected = Vec::new();
    for (protocol, value) in PROTOCOLS.into_iter().zip(["first", "second"]) {
        let mut producer = testbed.producer(protocol);
        let (start, _) = testbed.raw.bounds("a", 0);
        producer.write(&topics, value);
        producer.send_offset(GROUP, "a", start + 1);
        for topic in topics {
            assert_eq!(testbed.raw.bounds(topic, 0), (start, start + 1));
        }
        producer.end(Commit);
        producer.write(&topics, "aborted");
        producer.send_offset(GROUP, "a", 100);
        producer.end(Abort);
        expected.push(value);
        testbed.assert_committed(&topics, &expected);
        assert_eq!(testbed.stable_offset("a"), start + 1);
    }
    let outcomes = testbed.raw.read_stable("b", 0).outcomes();
    assert_eq!(outcomes, [Commit, Abort, Commit, Abort]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_ends_though_one_of_its_topics_was_deleted() {
    let testbed = Testbed::start().await;
    testbed.create("kept", testbed.others[0]).await;
    for topic in ["deleted", "recreated"] {
        testbed.create(topic, testbed.others[1]).await;
    }
    let mut producers = PROTOCOLS.map(|protocol| testbed.producer(protocol));
    for producer in &mut producers {
        producer.write(&["kept", "deleted", "recreated"], "before");
    }
    for topic in ["deleted", "recreated"] {
        testbed.client.admin().delete_topic(topic).await.unwrap();
    }
    testbed.create("recreated", testbed.others[0]).await;
    for producer in &mut producers {
        producer.end(Commit);
        await_state(producer, "CompleteCommit");
    }
    testbed.assert_committed(&["kept"], &["before", "before"]);
    testbed.assert_committed(&["recreated"], &[]);
    for protocol in PROTOCOLS {
        let mut producer = testbed.producer(protocol);
        producer.write(&["recreated"], "after");
        producer.end(Commit);
    }
    testbed.assert_committed(&["recreated"], &["after", "after"]);
}
