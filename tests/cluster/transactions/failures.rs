//! Coordinators, leaders and producers that die in the middle of a transaction.

use std::time::{Duration, Instant};

use klamm::client::NewTopic;
use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{ErrorCode, TransactionVersion};
use klamm::protocol::end_txn;
use klamm_harness::NODES;
use klamm_harness::network::{Cut, Network};
use klamm_harness::raw_cluster::Role;
use klamm_harness::raw_producer::{PROTOCOLS, RawProducer, STATE_TOPIC};
use klamm_harness::wire::Wire;

use super::{GROUP, NO_TIMEOUT, Testbed, await_state};

/// The timeout of the transactions whose producers die.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How much later than its timeout a transaction may end.
const LATE_MAX: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_coordinator_writes_the_markers_of_a_prepared_transaction() {
    let mut testbed = Testbed::start().await;
    let [away, third] = testbed.others;
    testbed.create("marked", third).await;
    // Its only replica will be down, so that no transaction can complete.
    let unmarked = NewTopic {
        name: "unmarked".into(),
        assignments: vec![vec![away]],
        configs: vec![("min.insync.replicas".into(), "1".into())],
        ..NewTopic::default()
    };
    let admin = testbed.client.admin();
    admin.create_topic(&unmarked).await.unwrap();
    let topics = ["marked", "unmarked"];
    let mut transactions = Vec::new();
    for protocol in PROTOCOLS {
        for outcome in [Commit, Abort] {
            let id = format!("{protocol:?} {outcome:?}");
            let mut producer = RawProducer::init(&testbed.raw, &id, protocol, NO_TIMEOUT);
            producer.write(&topics, &id);
            transactions.push((producer, outcome));
        }
    }
    testbed.cluster.node(away).kill();
    for (producer, outcome) in &transactions {
        // The answer is lost: the producer keeps its epoch.
        producer.clone().end(*outcome);
        assert_eq!(producer.state(), format!("Prepare{outcome:?}"));
    }
    testbed.assert_committed(&["marked"], &["V1 Commit", "V2 Commit"]);

    let coordinator = testbed.raw.find(Role::TransactionCoordinator("any"));
    testbed.cluster.node(coordinator).kill();
    testbed.cluster.restart(&[away]);
    testbed.assert_committed(&topics, &["V1 Commit", "V2 Commit"]);
    for (producer, outcome) in &mut transactions {
        await_state(producer, &format!("Complete{outcome:?}"));
        let opposite = if *outcome == Commit { Abort } else { Commit };
        assert_eq!(producer.try_end(opposite), ErrorCode::InvalidTxnState);
        producer.end(*outcome);
        producer.write(&topics, "next");
        producer.end(Commit);
    }
    let all = ["V1 Commit", "V2 Commit", "next", "next", "next", "next"];
    testbed.assert_committed(&topics, &all);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_transactions_go_on_when_any_node_is_killed() {
    let mut testbed = Testbed::start().await;
    testbed.create("orders", testbed.others[0]).await;
    let mut producers = PROTOCOLS.map(|protocol| testbed.producer(protocol));
    let mut expected = Vec::new();
    let roles = [
        Role::Leader("orders", 0),
        Role::TransactionCoordinator("any"),
        Role::GroupCoordinator(GROUP),
    ];
    for (round, role) in (0..).zip(roles) {
        let start = testbed.raw.await_stable("orders", 0);
        let [committing, aborting] = &mut producers;
        committing.write(&["orders"], "before");
        committing.send_offset(GROUP, "orders", round);
        aborting.write(&["orders"], "aborted");
        aborting.send_offset(GROUP, "orders", 100);
        let victim = testbed.raw.find(role);
        testbed.cluster.node(victim).kill();

        committing.write(&["orders"], "after");
        aborting.write(&["orders"], "aborted");
        assert_eq!(testbed.raw.bounds("orders", 0), (start, start + 4));
        committing.end(Commit);
        aborting.end(Abort);
        expected.extend(["before", "after"]);
        testbed.assert_committed(&["orders"], &expected);
        assert_eq!(testbed.stable_offset("orders"), round);
        testbed.cluster.restart(&[victim]);
        for topic in ["orders", STATE_TOPIC, "__consumer_offsets"] {
            testbed.cluster.await_in_sync(topic).await;
        }
        producers.reverse();
    }
}

/// Begins a transaction in each protocol, with a record and an offset. Returns when the last one began at the latest.
fn abandon(testbed: &Testbed) -> ([RawProducer; 2], Instant) {
    let init = |protocol: TransactionVersion| {
        RawProducer::init(
            &testbed.raw,
            &format!("dead {protocol:?}"),
            protocol,
            TIMEOUT,
        )
    };
    let mut producers = PROTOCOLS.map(init);
    for producer in &mut producers {
        producer.write(&["orders"], "abandoned");
    }
    let begun = Instant::now();
    for producer in &producers {
        producer.send_offset(GROUP, "orders", 100);
    }
    (producers, begun)
}

/// A testbed in which a record and an offset are committed.
async fn start_with_a_commit() -> Testbed {
    let testbed = Testbed::start().await;
    testbed.create("orders", testbed.others[0]).await;
    let mut producer = testbed.producer(TransactionVersion::V2);
    producer.write(&["orders"], "committed");
    producer.send_offset(GROUP, "orders", 1);
    producer.end(Commit);
    testbed
}

/// The abandoned transactions are aborted, and their producers can do nothing more.
fn assert_aborted(testbed: &Testbed, producers: [RawProducer; 2]) {
    assert_eq!(testbed.stable_offset("orders"), 1);
    testbed.raw.await_stable("orders", 0);
    for mut producer in producers {
        let refused = producer.try_produce("orders", "too late");
        assert_eq!(refused, ErrorCode::InvalidProducerEpoch, "{}", producer.id);
        let refused = producer.try_end(Commit);
        let is_final = [ErrorCode::ProducerFenced, ErrorCode::InvalidTxnState].contains(&refused);
        assert!(is_final, "{}: {refused:?}", producer.id);
    }
    testbed.assert_committed(&["orders"], &["committed"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_ends_at_its_timeout_though_its_producer_and_its_coordinator_die() {
    let mut testbed = start_with_a_commit().await;
    let (producers, begun) = abandon(&testbed);
    // A coordinator that counted from its own start would be late by more than is allowed.
    tokio::time::sleep_until((begun + LATE_MAX).into()).await;
    testbed.cluster.node(testbed.coordinator).kill();
    // On a busy machine the election may take longer than the rest of the timeout.
    producers[0].state();
    let due = Instant::now().max(begun + TIMEOUT);
    testbed.raw.await_stable("orders", 0);
    let late = due.elapsed();
    assert!(late < LATE_MAX, "it has ended {late:?} after its timeout");
    assert_aborted(&testbed, producers);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_ends_though_its_producer_and_all_nodes_die() {
    let mut testbed = start_with_a_commit().await;
    let (producers, _) = abandon(&testbed);
    for id in NODES {
        testbed.cluster.node(id).kill();
    }
    testbed.cluster.restart(&NODES);
    assert_aborted(&testbed, producers);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_coordinator_does_not_fence_a_producer_that_has_gone_on() {
    let mut network = Network::default();
    let testbed =
        Testbed::start_with(|from, to, address| network.add_link(from, to, address)).await;
    testbed.producer(TransactionVersion::V2);
    for other in testbed.others {
        network.cut(testbed.coordinator, other, Cut::Both);
    }
    let others = testbed.raw.without(testbed.coordinator);
    let producer = RawProducer::init(&others, "V2", TransactionVersion::V2, NO_TIMEOUT);

    let mut replaced = Wire::kafka(testbed.raw.address(testbed.coordinator)).unwrap();
    let answer = replaced.ask::<end_txn::Api>(&producer.end_request(Abort));
    assert_eq!(answer.unwrap().error_code, ErrorCode::NotCoordinator);
}
