//! Replicas that sleep while nodes fail and return.

use klamm::client::Client;
use klamm::model::{BrokerId, ErrorCode, Outcome, PartitionId, TransactionVersion};
use klamm::protocol::produce;
use klamm_harness::batches::batch;
use klamm_harness::history::{Copies, check};
use klamm_harness::raw_cluster::{RawCluster, Role};
use klamm_harness::raw_producer::{RawProducer, STATE_PARTITIONS};
use klamm_harness::requests::{ACKS_ALL, produce_request};
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, NODES, WAIT_MAX};

use crate::writers::Writers;

const PARTITIONS: i32 = 30;
const RECORDS_BETWEEN: usize = 20;
const SLEEPY: [(&str, &str); 2] = [
    ("KLAMM__LOG__SLEEP_AFTER_MS", "50"),
    (STATE_PARTITIONS, "1"),
];

fn connect(cluster: &mut Cluster, node: BrokerId) -> Wire {
    Wire::connect(cluster.node(node).address.parse().unwrap()).unwrap()
}

fn append(cluster: &Cluster, topic: &str, partition: i32) {
    let request = produce_request(topic, partition, ACKS_ALL, batch(&["value"]));
    let code = |it: &produce::Response| it.responses[0].partition_responses[0].error_code;
    let answer = RawCluster::of(cluster).call::<produce::Api>(
        Role::Leader(topic, partition),
        11,
        &request,
        code,
    );
    assert_eq!(code(&answer), ErrorCode::None);
}

fn await_all_sleeping(cluster: &mut Cluster, nodes: &[BrokerId]) {
    for node in nodes {
        connect(cluster, *node).await_sleeping("orders", PARTITIONS as usize);
    }
}

/// Three nodes on which all partitions have one record, and sleep.
async fn start_asleep() -> (Cluster, Client) {
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &SLEEPY);
    let client = cluster.client().await;
    cluster
        .create_partitions(&client, "orders", PARTITIONS)
        .await;
    (0..PARTITIONS).for_each(|partition| append(&cluster, "orders", partition));
    await_all_sleeping(&mut cluster, &NODES);
    (cluster, client)
}

/// The replicas of "orders" that have handled a message since the node started, with their number of messages.
fn messages_handled(wire: &mut Wire) -> Vec<(String, u64)> {
    let replicas = wire
        .actors(None)
        .into_iter()
        .filter(|it| it.name.starts_with("orders-"));
    let mut handled = Vec::from_iter(replicas.map(|it| (it.name, it.messages_handled)));
    handled.retain(|(_, count)| *count > 0);
    handled.sort();
    handled
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_fails_and_returns_to_the_isr_and_only_the_partition_that_was_written_wakes_up() {
    let (mut cluster, client) = start_asleep().await;
    let [failed, survivor, _] = NODES;
    let before = messages_handled(&mut connect(&mut cluster, survivor));
    cluster.node(failed).kill();
    cluster.await_fenced(&client, failed).await;
    append(&cluster, "orders", 0);
    await_all_sleeping(&mut cluster, &NODES[1..]);

    cluster.node(failed).restart();
    cluster.await_in_sync("orders").await;
    let woken = messages_handled(&mut connect(&mut cluster, failed));
    assert_eq!(
        Vec::from_iter(woken.iter().map(|(name, _)| name)),
        ["orders-0"]
    );
    assert_eq!(
        messages_handled(&mut connect(&mut cluster, survivor))[1..],
        before[1..]
    );
    assert_eq!(cluster.read_all(&client, "orders").await.len(), 2);
    let topic_id = client.admin().describe_topic("orders").await.unwrap().id;
    cluster.stop();
    cluster.assert_replicas_of_equal(PartitionId {
        topic_id,
        partition: 0,
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sleeping_leaders_fill_a_node_that_has_lost_its_logs() {
    let (mut cluster, client) = start_asleep().await;
    let topic_id = client.admin().describe_topic("orders").await.unwrap().id;
    let node = cluster.node(NODES[0]);
    node.kill();
    std::fs::remove_dir_all(node.data_dir().join("logs")).unwrap();
    node.restart();
    cluster.await_in_sync("orders").await;
    await_all_sleeping(&mut cluster, &NODES);
    cluster.stop();
    for partition in 0..PARTITIONS {
        cluster.assert_replicas_of_equal(PartitionId {
            topic_id,
            partition,
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_transaction_keeps_its_partition_awake_and_its_coordinator_wakes_up_to_commit_it() {
    let (mut cluster, _client) = start_asleep().await;
    let mut producer = RawProducer::init(
        &RawCluster::of(&cluster),
        "shop",
        TransactionVersion::V2,
        WAIT_MAX,
    );
    producer.write(&["orders"], "pending");
    // This one is used later, so it would sleep no earlier.
    append(&cluster, "orders", 1);
    for node in NODES {
        let mut wire = connect(&mut cluster, node);
        wire.await_sleeping("__transaction_state", 1);
        wire.await_sleeping("orders", PARTITIONS as usize - 1);
    }
    producer.end(Outcome::Commit);
    await_all_sleeping(&mut cluster, &NODES);
    assert_eq!(producer.state(), "CompleteCommit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_when_replicas_are_told_to_sleep_between_writes_and_nodes_are_killed() {
    let crowded = [
        ("KLAMM__LOG__SLEEP_AFTER_MS", "10"),
        ("KLAMM__LOG__OPEN_LOGS_MAX", "1"),
    ];
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &crowded);
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    for node in NODES {
        writers.await_more(RECORDS_BETWEEN).await;
        cluster.node(node).kill();
        writers.await_more(RECORDS_BETWEEN).await;
        cluster.node(node).restart();
        cluster.await_in_sync("orders").await;
    }
    let sent = writers.stop().await;
    check(
        &sent,
        &cluster.read_all(&client, "orders").await,
        Copies::One,
    )
    .unwrap();
    cluster.assert_replicas_equal();
}
