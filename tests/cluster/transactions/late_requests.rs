//! Requests that the network delivers after their producer has given up on them and gone on (KIP-890).

use std::marker::PhantomData;

use klamm::model::Outcome::{Abort, Commit};
use klamm::model::{ErrorCode, TransactionVersion};
use klamm::protocol::{Api, end_txn, produce};
use klamm_harness::proxy::{Direction, Proxy};
use klamm_harness::raw_cluster::Role;
use klamm_harness::raw_producer::{PROTOCOLS, RawProducer};
use klamm_harness::requests::only_result;
use klamm_harness::wire::Wire;

use super::{Testbed, await_state};

/// A request that was sent, and that a proxy holds back.
struct Held<A> {
    proxy: Proxy,
    wire: Wire,
    version: i16,
    api: PhantomData<A>,
}

impl<A: Api> Held<A> {
    fn send(testbed: &Testbed, role: Role, version: i16, request: &A::Request) -> Held<A> {
        let proxy = Proxy::start(testbed.raw.address(testbed.raw.find(role)));
        proxy.cut(Direction::ToTarget);
        let mut wire = Wire::kafka(proxy.address()).unwrap();
        wire.send_in::<A>(version, request).unwrap();
        Held {
            proxy,
            wire,
            version,
            api: PhantomData,
        }
    }

    /// Returns the broker's answer.
    fn deliver(mut self) -> A::Response {
        self.proxy.heal();
        self.wire.receive_in::<A>(self.version).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_end_txn_does_not_end_a_later_transaction() {
    let testbed = Testbed::start().await;
    let topics = ["a", "b"];
    for (topic, leader) in topics.into_iter().zip(testbed.others) {
        testbed.create(topic, leader).await;
    }
    let mut producer = testbed.producer(TransactionVersion::V2);
    let mut expected = Vec::new();
    for (first, second) in [(Commit, Abort), (Abort, Commit)] {
        let value = |outcome| {
            if outcome == Commit {
                "committed"
            } else {
                "aborted"
            }
        };
        producer.write(&topics, value(first));
        let (request, version) = (producer.end_request(first), producer.end_version());
        let hold =
            || Held::<end_txn::Api>::send(&testbed, producer.coordinator(), version, &request);
        let [before_next, during_next, after_next] = [hold(), hold(), hold()];
        producer.end(first);
        await_state(&producer, &format!("Complete{first:?}"));
        let repeated = before_next.deliver();
        assert_eq!(repeated.error_code, ErrorCode::None);
        assert_eq!(repeated.producer_epoch, producer.identity.epoch);

        // Here it would tear the transaction apart.
        producer.write(&["a"], value(second));
        let bounds = testbed.raw.bounds("a", 0);
        assert_eq!(during_next.deliver().error_code, ErrorCode::ProducerFenced);
        assert_eq!(producer.state(), "Ongoing");
        assert_eq!(testbed.raw.bounds("a", 0), bounds);
        producer.write(&["b"], value(second));
        producer.end(second);
        await_state(&producer, &format!("Complete{second:?}"));
        assert_eq!(after_next.deliver().error_code, ErrorCode::ProducerFenced);
        expected.push("committed");
        testbed.assert_committed(&topics, &expected);
    }
    for topic in topics {
        let outcomes = testbed.raw.read_stable(topic, 0).outcomes();
        assert_eq!(outcomes, [Commit, Abort, Abort, Commit], "{topic}");
    }
}

fn hold_produce(testbed: &Testbed, producer: &RawProducer, topic: &str) -> Held<produce::Api> {
    producer.add(topic);
    let (leader, request) = (
        Role::Leader(topic, 0),
        producer.produce_request(topic, "late"),
    );
    Held::send(testbed, leader, producer.produce_version(), &request)
}

/// Delivers the request, which must be refused for good and leave no transaction open.
fn assert_refused(testbed: &Testbed, held: Held<produce::Api>, topic: &str) {
    let end = testbed.raw.await_stable(topic, 0);
    let code = only_result(held.deliver()).error_code;
    let refusals = [
        ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable,
        ErrorCode::InvalidTxnState,
    ];
    assert!(refusals.contains(&code), "{topic}: {code:?}");
    assert_eq!(testbed.raw.bounds(topic, 0), (end, end), "{topic}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_produce_after_an_abort_is_refused_and_leaves_nothing_open() {
    let testbed = Testbed::start().await;
    // The late batch is the second one of its transaction in "written", and the first one in "unwritten".
    let topics = ["written", "unwritten"];
    for topic in ["written", "unwritten", "other"] {
        testbed.create(topic, testbed.others[0]).await;
    }
    let mut expected = Vec::new();
    for protocol in PROTOCOLS {
        let mut producer = testbed.producer(protocol);
        producer.write(&["written"], "aborted");
        let hold = || topics.map(|topic| (hold_produce(&testbed, &producer, topic), topic));
        let (before_next, during_next) = (hold(), hold());
        producer.end(Abort);
        await_state(&producer, "CompleteAbort");
        for (held, topic) in before_next {
            assert_refused(&testbed, held, topic);
        }
        producer.write(&["other"], "next");
        for (held, topic) in during_next {
            assert_refused(&testbed, held, topic);
        }
        producer.write(&topics, "next");
        producer.end(Commit);
        expected.push("next");
        testbed.assert_committed(&["written", "unwritten", "other"], &expected);
    }
}

/// The classic protocol can't tell such a batch from one of the next transaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_produce_does_not_join_the_next_transaction_in_its_partition() {
    let testbed = Testbed::start().await;
    testbed.create("orders", testbed.others[0]).await;
    let mut producer = testbed.producer(TransactionVersion::V2);
    producer.write(&["orders"], "aborted");
    let held = hold_produce(&testbed, &producer, "orders");
    producer.end(Abort);
    // The late batch has the sequence number that is next after this one.
    producer.write(&["orders"], "next");
    let refused = only_result(held.deliver()).error_code;
    assert_eq!(refused, ErrorCode::InvalidProducerEpoch);
    producer.end(Commit);
    testbed.assert_committed(&["orders"], &["next"]);
}
