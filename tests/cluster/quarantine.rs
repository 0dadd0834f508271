//! Logs with corrupt files. They are repaired, or else put aside and copied again from a complete replica.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use klamm::client::{Client, ConsumerConfig, ProducerConfig, ProducerRecord, StartAt};
use klamm::model::{BrokerId, Offset};
use klamm_harness::cluster::rack;
use klamm_harness::{Cluster, WAIT_MAX};

use crate::RECORDS_BETWEEN;
use crate::writers::Writers;

/// The least that a topic may have.
const SEGMENT_BYTES: usize = 1 << 20;
const RECORD_BYTES: usize = 100_000;
const RECORDS: usize = 40;

/// A topic of several segments, with all replicas in sync.
async fn filled(cluster: &Cluster, client: &Client) {
    cluster
        .create_in_segments(client, "orders", SEGMENT_BYTES)
        .await;
    write_all(client).await;
    cluster.await_in_sync("orders").await;
}

async fn write_all(client: &Client) {
    let producer = client.producer(ProducerConfig::default());
    for n in 0..RECORDS {
        let value = vec![n as u8; RECORD_BYTES];
        let record = ProducerRecord::to("orders").value(&value);
        producer.send(record).await.unwrap().await.unwrap();
    }
}

/// The oldest segment of the only partition.
fn first_segment(dir: &Path) -> PathBuf {
    segments(dir).min().unwrap()
}

fn segments(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let names = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    names.filter(|path| path.extension().is_some_and(|ext| ext == "log"))
}

/// Changes one byte in the middle of a record.
fn flip_a_byte(segment: &Path) {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(segment)
        .unwrap();
    let (mut byte, at) = ([0], 3 * RECORD_BYTES as u64 + 500);
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[!byte[0]], at).unwrap();
}

/// Damages a segment so that its log can't be opened.
fn cut_last_batch(segment: &Path) {
    let file = OpenOptions::new().write(true).open(segment).unwrap();
    file.set_len(file.metadata().unwrap().len() - 10).unwrap();
}

/// Reads everything as somebody who runs there, in one go.
async fn read_all(client: &Client, near: Option<BrokerId>) -> Vec<Vec<u8>> {
    let config = ConsumerConfig {
        client_rack: near.map(rack),
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    consumer
        .assign("orders", 0, StartAt::Beginning)
        .await
        .unwrap();
    let mut read = Vec::new();
    while consumer.position("orders", 0) < Some(Offset(RECORDS as i64)) {
        for batch in &consumer.poll(WAIT_MAX).await.unwrap() {
            read.extend(batch.records().map(|record| record.value.unwrap().to_vec()));
        }
    }
    read
}

fn assert_whole(read: &[Vec<u8>]) {
    for (n, value) in read.iter().take(RECORDS).enumerate() {
        assert!(
            *value == vec![n as u8; RECORD_BYTES],
            "record {n} has changed"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_log_cannot_be_repaired_is_filled_again() {
    let mut cluster = Cluster::start_rack_aware();
    let client = cluster.client().await;
    filled(&cluster, &client).await;
    let leader = cluster.leader(&client, "orders").await;
    let victim = BrokerId(leader.0 % 3 + 1);
    let dir = cluster.node(victim).logs_of_partition(0).remove(0);
    cluster.node(victim).stop();
    // Nothing is left to tell which batch was the last one.
    fs::remove_file(dir.join("checkpoint")).unwrap();
    cut_last_batch(&segments(&dir).max().unwrap());
    let writers = Writers::start(&cluster, "orders", 1).await;
    writers.await_more(RECORDS_BETWEEN).await;
    cluster.node(victim).restart();
    cluster.await_quarantined(victim).await;
    cluster.await_in_sync("orders").await;
    writers.await_more(RECORDS_BETWEEN).await;
    writers.stop().await;
    // It serves what it was filled with.
    assert_whole(&read_all(&client, Some(victim)).await);
    cluster.await_in_sync("orders").await;
    cluster.assert_replicas_equal();
    assert_eq!(cluster.quarantined(victim), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_byte_that_is_read_is_never_served_and_is_repaired_wherever_it_is() {
    let mut cluster = Cluster::start_rack_aware();
    let client = cluster.client().await;
    filled(&cluster, &client).await;
    let leader = cluster.leader(&client, "orders").await;
    let follower = BrokerId(leader.0 % 3 + 1);
    // A follower that has restarted since, and then the leader.
    let dir = cluster.node(follower).logs_of_partition(0).remove(0);
    cluster.node(follower).stop();
    flip_a_byte(&first_segment(&dir));
    cluster.node(follower).restart();
    cluster.await_in_sync("orders").await;
    assert_eq!(cluster.quarantined(follower), 0);
    assert_whole(&read_all(&client, Some(follower)).await);
    cluster.node(follower).wait_for_log("repaired 1 offset");
    cluster.await_in_sync("orders").await;

    let dir = cluster.node(leader).logs_of_partition(0).remove(0);
    flip_a_byte(&first_segment(&dir));
    assert_whole(&read_all(&client, None).await);
    cluster.node(leader).wait_for_log("repaired 1 offset");
    cluster.await_in_sync("orders").await;
    assert_whole(&read_all(&client, None).await);
    cluster.assert_replicas_equal();
    for node in [1, 2, 3].map(BrokerId) {
        assert_eq!(cluster.quarantined(node), 0, "{node}");
    }
}

/// Writes to replicas on two nodes, and stops them in this order. Returns the first segment of the last one.
async fn stop_both(
    cluster: &mut Cluster,
    client: &Client,
    first: BrokerId,
    last: BrokerId,
) -> PathBuf {
    cluster
        .create_on(client, "orders", &[last.0, first.0])
        .await;
    write_all(client).await;
    cluster.node(first).stop();
    cluster.node(last).stop();
    first_segment(&cluster.node(last).logs_of_partition(0).remove(0))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreadable_log_that_comes_back_first_hands_over_to_one_that_comes_back_later() {
    let (unreadable, intact) = (BrokerId(1), BrokerId(2));
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let segment = stop_both(&mut cluster, &client, intact, unreadable).await;
    std::fs::remove_file(&segment).unwrap();
    std::fs::create_dir(&segment).unwrap();

    cluster.node(unreadable).restart();
    cluster.node(unreadable).wait_for_log("Is a directory");
    cluster.node(intact).restart();
    assert_whole(&read_all(&client, None).await);
    assert_eq!(cluster.quarantined(unreadable), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_log_that_comes_back_first_is_repaired_from_one_that_comes_back_later() {
    let (corrupt, intact) = (BrokerId(1), BrokerId(2));
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cut_last_batch(&stop_both(&mut cluster, &client, intact, corrupt).await);

    cluster.node(corrupt).restart();
    cluster
        .node(corrupt)
        .wait_for_log("can't rebuild the corrupt log");
    cluster.node(intact).restart();
    cluster.node(corrupt).wait_for_log("repaired 1 offset");
    cluster.await_replicas("orders", &[1, 2]).await;
    assert_whole(&read_all(&client, None).await);
    assert!(cluster.log(corrupt) == cluster.log(intact));
}
