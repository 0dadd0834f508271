//! Markers in a compacted topic.

use klamm::client::NewTopic;
use klamm::model::Outcome::{Abort, Commit};
use klamm::model::TransactionVersion;
use klamm_harness::eventually;
use klamm_harness::raw_producer::RawProducer;

use super::Testbed;

const TOPIC: &str = "compacted";
/// More compactions than it takes to remove a marker.
const COMPACTIONS: usize = 5;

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
    let configs = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "1"),
    ];
    let topic = NewTopic {
        name: TOPIC.into(),
        assignments: vec![vec![leader, away, testbed.coordinator]],
        configs: Vec::from(configs.map(|(key, value)| (key.into(), value.into()))),
        ..NewTopic::default()
    };
    testbed.client.admin().create_topic(&topic).await.unwrap();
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
