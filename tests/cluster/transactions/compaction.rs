//! Markers in a compacted topic.

use std::fs;
use std::path::Path;

use klamm::client::NewTopic;
use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{BrokerId, PartitionId, TransactionVersion};
use klamm_harness::eventually;
use klamm_harness::raw_cluster::Role;
use klamm_harness::raw_producer::RawProducer;

use super::Testbed;

const TOPIC: &str = "compacted";
/// More compactions than it takes to remove a marker.
const COMPACTIONS: usize = 5;

async fn create(testbed: &Testbed, replicas: Vec<BrokerId>) {
    let configs = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "1"),
    ];
    let topic = NewTopic {
        name: TOPIC.into(),
        assignments: vec![replicas],
        configs: Vec::from(configs.map(|(key, value)| (key.into(), value.into()))),
        ..NewTopic::default()
    };
    testbed.client.admin().create_topic(&topic).await.unwrap();
}

/// Writes a key until a compaction has removed its first record.
fn await_compaction(testbed: &Testbed, producer: &mut RawProducer) {
    let first = testbed.raw.await_stable(TOPIC, 0);
    eventually("the log is compacted", || {
        producer.write(&[TOPIC], "key");
        producer.end(Commit);
        let log = testbed.raw.read_stable(TOPIC, 0);
        log.committed.iter().all(|(offset, _)| *offset > first)
    });
}

fn has_abort_marker(testbed: &Testbed) -> bool {
    let outcomes = testbed.raw.read_stable(TOPIC, 0).outcomes();
    outcomes.contains(&Abort)
}

/// Without the marker, the replica would commit the aborted record with the producer's next transaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_marker_stays_until_all_replicas_have_it() {
    let mut testbed = Testbed::start().await;
    let [leader, away] = testbed.others;
    let coordinator = testbed.coordinator;
    create(&testbed, vec![leader, away, coordinator]).await;
    let mut producer = testbed.producer(TransactionVersion::V1);
    producer.write(&[TOPIC], "aborted");
    testbed.cluster.node(away).kill();
    producer.end(Abort);
    for _ in 0..COMPACTIONS {
        await_compaction(&testbed, &mut producer);
    }
    assert!(has_abort_marker(&testbed));

    testbed.cluster.restart(&[away]);
    testbed.cluster.await_in_sync(TOPIC).await;
    for _ in 0..COMPACTIONS {
        await_compaction(&testbed, &mut producer);
    }
    assert!(!has_abort_marker(&testbed));
}

fn copy_log(from: &Path, to: &Path) {
    fs::remove_dir_all(to).unwrap();
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// A new replica is in this state if its leader changes during the copy, and only the new leader has compacted. Here
/// an earlier copy of the log puts it there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_with_aborted_records_whose_marker_is_gone_copies_the_log_again() {
    let mut testbed = Testbed::start().await;
    let [leader, behind] = testbed.others;
    create(&testbed, vec![leader, behind, testbed.coordinator]).await;
    let partition = PartitionId {
        topic_id: testbed
            .client
            .admin()
            .describe_topic(TOPIC)
            .await
            .unwrap()
            .id,
        partition: 0,
    };
    let (log, earlier) = (
        testbed.cluster.node(behind).log_dir(partition),
        tempfile::tempdir().unwrap(),
    );
    let mut producer = testbed.producer(TransactionVersion::V1);
    producer.write(&[TOPIC], "aborted");
    testbed.cluster.node(behind).stop();
    copy_log(&log, earlier.path());
    testbed.cluster.restart(&[behind]);
    testbed.cluster.await_in_sync(TOPIC).await;
    producer.end(Abort);
    eventually("the marker is removed", || {
        await_compaction(&testbed, &mut producer);
        !has_abort_marker(&testbed)
    });

    testbed.cluster.node(behind).stop();
    copy_log(earlier.path(), &log);
    testbed.cluster.restart(&[behind]);
    testbed.cluster.await_in_sync(TOPIC).await;
    testbed.cluster.node(leader).stop();
    let raw = testbed.raw.without(leader);
    assert_eq!(raw.find(Role::Leader(TOPIC, 0)), behind);
    let read = raw.read_stable(TOPIC, 0);
    assert_eq!(read.values().first(), Some(&"key"));
}
