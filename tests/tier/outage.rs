//! Nodes that can't reach the cluster's bucket.

use std::fs;

use klamm::model::{BrokerId, ErrorCode};
use klamm::protocol::fetch;
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::small_disks::SmallDisk;

use crate::brokers::{Brokers, DISK_PERCENT_MAX};
use crate::bucket::{Bucket, URL};
use crate::poll;
use crate::topic::*;

#[test]
fn writes_local_reads_and_starts_continue_and_nothing_is_deleted() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..10);
    brokers.run("backup now");
    bucket.while_down(|| {
        topic.write(10..20, old);
        brokers.node(1).kill_and_restart();
        topic.write_recent(20..30);
        brokers.await_problem("would lose what was written since the latest restore point");
        brokers
            .try_run("backup now --stall-timeout 1ms")
            .expect(1, "20 offsets to upload");
        // A topic that is backed up would wait for the store.
        brokers
            .await_retention_with("-c remote.storage.enable=true -c remote.log.copy.disable=true");
        assert_eq!(
            [START, LOCAL_START, FIRST_PENDING].map(|it| topic.offset(it)),
            [0, 10, 10]
        );
        // It must not keep the broker busy while it waits for the store.
        let (mut waiting, mut request) = (topic.wire(), topic.fetch_request(0));
        request.max_wait_ms = 600_000;
        waiting.send::<fetch::Api>(&request).unwrap();
        assert_eq!(topic.fetch(0).error_code, ErrorCode::KafkaStorageError);

        assert_eq!(offsets(&topic.fetch(10))[0], 10);
    });
    topic.await_offset(LOCAL_START, 20);
    poll(|| topic.fetch(0).error_code, |it| it.is_ok());
    topic.assert_has(0..30);
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn a_backlog_leaves_the_last_tenth_of_a_small_disk_to_other_topics() {
    const DISK_BYTES: usize = 64 << 20;
    /// The broker's own reserve, and five percent.
    const FREE_BYTES: usize = DISK_BYTES / 8 + DISK_BYTES / 20;
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[(DISK_PERCENT_MAX, "90")]);
    brokers.node(1).stop();
    let disk = SmallDisk::in_place_of(brokers.node(1).data_dir(), DISK_BYTES);
    fs::remove_file(&bucket.files_ending(".home")[0]).unwrap();
    brokers.node(1).restart();
    let (tiered, plain) = (
        brokers.create_tiered("events", ""),
        brokers.create("orders", ""),
    );
    let mut end = 20;
    bucket.while_down(|| {
        tiered.write(0..10, old);
        brokers.await_problem("Not a directory");
        tiered.write(10..20, old);
        let space = rustix::fs::statvfs(disk.path()).unwrap();
        let ballast = (space.f_bavail * space.f_frsize) as usize - FREE_BYTES;
        fs::write(disk.path().join("ballast"), vec![0; ballast]).unwrap();
        let write = || {
            let result = tiered
                .wire()
                .produce("events", 0, ACKS_ALL, batch(&[value(end)]));
            end += i64::from(result.error_code.is_ok());
            result
        };
        let refused = poll(write, |it| !it.error_code.is_ok());
        assert_eq!(refused.error_code, ErrorCode::KafkaStorageError);
        assert!(
            refused
                .error_message
                .unwrap()
                .contains("uploads to the bucket are failing")
        );
        plain.write_recent(0..10);
        tiered.assert_has(0..end);
    });
    tiered.write_recent(end..end + 10);
    tiered.assert_has(0..end + 10);
    brokers.kill_all();
}

#[test]
fn a_node_with_another_bucket_uploads_and_deletes_nothing() {
    let (bucket, other) = (Bucket::new(), Bucket::new());
    let mut brokers = bucket.start(1, &[]);
    let BrokerId(node) = brokers.join();
    poll(|| brokers.refusal_of_tiering(), Option::is_none);
    let topic = brokers.create_tiered("events", &format!("--replicas {node}"));
    topic.write_cold(0..10);
    brokers.await_removal(node, &topic);
    brokers.node(node).configure(&[(URL, &other.url)]);
    brokers.node(node).kill_and_restart();
    topic.write(10..20, old);
    brokers.await_problem("isn't the cluster's bucket");
    assert!(brokers.refusal_of_tiering().unwrap().contains("Broker 2"));
    assert_eq!(topic.fetch(0).error_code, ErrorCode::KafkaStorageError);
    brokers.await_retention(node);
    assert!(topic.offset(LOCAL_START) <= 10);
    assert!(other.files().is_empty());

    brokers.node(node).configure(&[(URL, &bucket.url)]);
    brokers.node(node).kill_and_restart();
    topic.await_offset(LOCAL_START, 20);
    topic.assert_has(0..20);
    brokers.await_no_problem();
}

#[test]
fn a_node_without_the_bucket_leaves_tiered_partitions_to_the_others() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[]);
    let BrokerId(node) = brokers.join();
    poll(|| brokers.refusal_of_tiering(), Option::is_none);
    let topic = brokers.create_tiered("events", &format!("--replicas {node},1"));
    topic.write_cold(0..10);
    brokers.await_removal(node, &topic);
    brokers.node(node).unset(URL);
    brokers.node(node).kill_and_restart();
    let check = |brokers: &Brokers| brokers.try_run("cluster status --check");
    poll(
        || check(&brokers),
        |output| {
            output
                .text
                .ends_with("klamm: 1 partition with a replica that lacks the bucket\n")
        },
    )
    .expect(1, "no-bucket");
    brokers
        .try_run("topic elect events")
        .expect(1, "hasn't reached the bucket");
    topic.write_cold(10..20);
    topic.assert_has(0..20);

    brokers.node(node).configure(&[(URL, &bucket.url)]);
    brokers.node(node).kill_and_restart();
    poll(|| check(&brokers), |output| output.code == 0);
}
