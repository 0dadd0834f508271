//! Steps of the nodes' wall clocks. Only the clocks of their processes are set, not the machine's.

use std::time::Duration;

use klamm::client::{Client, GroupOffsets, NewTopic};
use klamm::model::{Offset, Outcome, TransactionVersion};
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::raw_producer::{RawProducer, STATE_PARTITIONS};
use klamm_harness::{Cluster, NODES, eventually};

const MINUTE_MS: i64 = 60_000;
/// More than records and offsets are kept.
const EIGHT_DAYS_MS: i64 = 8 * 24 * 60 * MINUTE_MS;
/// No test takes so long.
const NO_TIMEOUT: Duration = Duration::from_secs(600);
const TOPIC: &str = "orders";
const GROUP: &str = "billing";

/// A cluster with [`TOPIC`] that looks for expired records and offsets all the time.
async fn start() -> (Cluster, Client) {
    let settings = [
        (STATE_PARTITIONS, "1"),
        ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "100"),
        ("KLAMM__LOG__CLEANER_BACKOFF_MS", "100"),
        ("KLAMM__GROUPS__OFFSETS_RETENTION_CHECK_INTERVAL_MS", "100"),
    ];
    let cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &settings);
    cluster.create(&cluster.client().await, TOPIC).await;
    // This one knows all brokers.
    let client = cluster.client().await;
    (cluster, client)
}

async fn set_clocks(client: &Client, ahead_ms: i64) {
    for node in NODES {
        let admin = client.admin();
        admin.set_clock(Some(node), ahead_ms).await.unwrap();
    }
}

fn producer(cluster: &Cluster, id: &str, timeout: Duration) -> RawProducer {
    RawProducer::init(
        &RawCluster::of(cluster),
        id,
        TransactionVersion::V1,
        timeout,
    )
}

/// Opens a transaction that times out after a second.
fn abandon_transaction(cluster: &Cluster) -> RawProducer {
    let producer = producer(cluster, "abandoned", Duration::from_secs(1));
    producer.add(TOPIC);
    producer
}

fn await_abort(producer: &RawProducer) {
    eventually("the transaction has timed out", || {
        producer.state() == "CompleteAbort"
    });
}

fn offsets(offset: i64) -> GroupOffsets {
    [((TOPIC.to_owned(), 0), Offset(offset))].into()
}

async fn commit(client: &Client, offset: i64) {
    let admin = client.admin();
    admin
        .set_group_offsets(GROUP, &offsets(offset))
        .await
        .unwrap();
}

async fn committed(client: &Client) -> GroupOffsets {
    client.admin().group_offsets(GROUP).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timeouts_and_sessions_end_in_time_after_the_clocks_were_set_back() {
    let (mut cluster, client) = start().await;
    let abandoned = abandon_transaction(&cluster);
    set_clocks(&client, -10 * MINUTE_MS).await;
    await_abort(&abandoned);

    let controller = cluster.controller(&client).await;
    let client = cluster.client_of(controller).await;
    let hanging = NODES.into_iter().find(|id| *id != controller).unwrap();
    cluster.node(hanging).pause();
    cluster.await_fenced(&client, hanging).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_and_transactions_from_after_a_correction_of_the_clocks_survive_a_restart() {
    let (mut cluster, client) = start().await;
    set_clocks(&client, -EIGHT_DAYS_MS).await;
    // Both coordinators start with the wrong time.
    let mut open = producer(&cluster, "open", NO_TIMEOUT);
    commit(&client, 1).await;
    set_clocks(&client, 0).await;
    commit(&client, 2).await;
    open.write(&[TOPIC], "value");

    cluster.stop();
    cluster.restart(&NODES);
    let client = cluster.client().await;
    // The group's coordinator has loaded, and has time to look for expired offsets.
    committed(&client).await;
    await_abort(&abandon_transaction(&cluster));
    assert_eq!(
        (committed(&client).await, &*open.state()),
        (offsets(2), "Ongoing")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_step_forward_aborts_no_transaction_and_deletes_neither_records_nor_offsets() {
    let (cluster, client) = start().await;
    let mut open = producer(&cluster, "open", NO_TIMEOUT);
    open.write(&[TOPIC], "before");
    commit(&client, 1).await;
    let configs = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        ("min.compaction.lag.ms", "86400000"),
        ("segment.ms", "1"),
    ];
    let compacted = NewTopic {
        name: "compacted".into(),
        configs: Vec::from(configs.map(|(key, value)| (key.into(), value.into()))),
        ..NewTopic::default()
    };
    client.admin().create_topic(&compacted).await.unwrap();
    let mut updates = producer(&cluster, "updates", NO_TIMEOUT);
    for _ in 0..5 {
        updates.write(&["compacted"], "key");
        updates.end(Outcome::Commit);
    }

    set_clocks(&client, EIGHT_DAYS_MS).await;
    // Meanwhile the nodes look for what has expired. The marker comes too late to keep the segment.
    await_abort(&abandon_transaction(&cluster));
    set_clocks(&client, 0).await;

    assert_eq!(committed(&client).await, offsets(1));
    open.end(Outcome::Commit);
    let log = RawCluster::of(&cluster).read_stable(TOPIC, 0);
    assert_eq!(log.values(), ["before"]);
    let log = RawCluster::of(&cluster).read_stable("compacted", 0);
    assert_eq!(log.values(), ["key"; 5]);
}
