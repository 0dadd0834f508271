//! Transactions whose requests fail, and whose answers get lost.

use std::assert_matches;

use super::*;
use crate::fake_broker::{FakeBroker, Fault};
use crate::tests::client;
use klamm_model::Outcome::{Abort, Commit};

async fn start(transactions: impl Into<TransactionConfig>) -> (FakeBroker, Producer) {
    let broker = FakeBroker::start(2).await;
    let producer = client(&broker)
        .await
        .transactional_producer(one_record_a_batch(), transactions);
    (broker, producer)
}

async fn begin_with(producer: &Producer, values: &[&str]) -> Transaction {
    let transaction = producer.begin().await.unwrap();
    for value in values {
        let record = ProducerRecord::to(TOPIC)
            .partition(0)
            .value(value.as_bytes());
        transaction.send(record).await.unwrap();
    }
    transaction
}

async fn commit(producer: &Producer, values: &[&str]) -> Result<(), TransactionError> {
    begin_with(producer, values).await.commit().await
}

/// A transaction with one record that is delivered.
async fn delivered(producer: &Producer) -> Transaction {
    let transaction = producer.begin().await.unwrap();
    let record = ProducerRecord::to(TOPIC).partition(0).value(b"delivered");
    transaction.send(record).await.unwrap().await.unwrap();
    transaction
}

#[tokio::test]
async fn each_transaction_has_its_own_epoch_and_one_request_to_end_it() {
    let (broker, producer) = start("app").await;
    commit(&producer, &["a", "b"]).await.unwrap();
    commit(&producer, &[]).await.unwrap();
    producer.begin().await.unwrap().abort().await.unwrap();
    commit(&producer, &["c"]).await.unwrap();
    let plain = ProducerRecord::to(TOPIC).partition(0).value(b"plain");
    producer.send(plain).await.unwrap().await.unwrap();

    let state = broker.state();
    let headers = state.logs[0].batches.iter().map(|batch| batch.header());
    let stamps = headers.map(|it| {
        (
            it.attributes.is_transactional(),
            it.producer_epoch,
            it.base_sequence,
        )
    });
    let stamps: Vec<_> = stamps.collect();
    assert_eq!(
        stamps,
        [(true, 0, 0), (true, 0, 1), (true, 1, 0), (false, 0, 0)]
    );
    assert_eq!(state.coordinator.end_requests, 2);
    let [registration] = &state.coordinator.registrations[..] else {
        panic!("the producer registers once");
    };
    assert!(!registration.ends_with_connection);
}

#[tokio::test]
async fn batches_and_commits_are_retried_and_count_once() {
    let (broker, producer) = start("app").await;
    let busy = Fault::Error(ErrorCode::ConcurrentTransactions);
    broker.fail([Fault::DropAfter, Fault::None, busy], Fault::None);
    let moved = Fault::ErrorAfter(ErrorCode::NotCoordinator);
    broker.state().coordinator.faults = [busy, Fault::DropBefore, Fault::DropAfter, moved].into();
    commit(&producer, &["a", "b", "c"]).await.unwrap();
    commit(&producer, &["d"]).await.unwrap();
    assert_eq!(broker.values(0), ["a", "b", "c", "d"]);
    assert_eq!(broker.state().coordinator.outcomes, [Commit, Commit]);
}

#[tokio::test]
async fn a_record_that_fails_aborts_its_transaction_only() {
    let (broker, producer) = start("app").await;
    broker.fail([Fault::Error(ErrorCode::InvalidRecord)], Fault::None);
    let error = commit(&producer, &["refused"]).await.unwrap_err();
    assert_matches!(
        error,
        TransactionError::SendFailed(ProduceError::Refused { .. }),
        "{error}"
    );

    let transaction = delivered(&producer).await;
    let nowhere = ProducerRecord::to(TOPIC).partition(9);
    let error = transaction.send(nowhere).await.unwrap_err();
    assert_eq!(
        transaction.commit().await,
        Err(error),
        "the error was ignored"
    );

    commit(&producer, &["a"]).await.unwrap();
    assert_eq!(broker.state().coordinator.outcomes, [Abort, Abort, Commit]);
    assert_eq!(producer.first_error(), None);
}

#[tokio::test]
async fn a_dropped_transaction_fails_its_records_and_is_aborted_before_the_next() {
    let (broker, producer) = start("app").await;
    let transaction = delivered(&producer).await;
    let refused = producer.begin().await.unwrap_err();
    assert_matches!(refused, TransactionError::NotBegun(_), "{refused}");
    broker.fail([], Fault::Silence);
    let unanswered = ProducerRecord::to(TOPIC).value(b"unanswered");
    let unanswered = transaction.send(unanswered).await.unwrap();
    drop(transaction);
    unanswered.await.unwrap_err();
    drop(producer.begin().await.unwrap());
    assert_eq!(broker.state().coordinator.outcomes, [Abort]);
    let shared = &producer.inner.shared;
    assert_eq!(
        shared.buffer_space.available_permits(),
        shared.config.buffer_bytes
    );
}

#[tokio::test]
async fn the_outcome_is_unknown_only_if_an_earlier_commit_may_have_succeeded() {
    let fenced = Fault::Error(ErrorCode::ProducerFenced);
    let forgotten = Fault::Error(ErrorCode::InvalidProducerIdMapping);
    let moved = Fault::ErrorAfter(ErrorCode::NotCoordinator);
    let cases = [
        (vec![fenced], false),
        (vec![forgotten], false),
        (vec![Fault::DropAfter, fenced], true),
        (vec![moved, forgotten], true),
        (
            vec![
                Fault::DropBefore,
                Fault::Error(ErrorCode::TransactionAbortable),
            ],
            false,
        ),
    ];
    for (faults, is_unknown) in cases {
        let (broker, producer) = start("app").await;
        broker.state().coordinator.faults = faults.clone().into();
        let error = commit(&producer, &["a"]).await.unwrap_err();
        assert_eq!(
            error.is_outcome_unknown(),
            is_unknown,
            "{faults:?}: {error}"
        );
        let is_fenced = matches!(producer.begin().await, Err(TransactionError::Fenced { .. }));
        assert_eq!(is_fenced, faults.contains(&fenced), "{faults:?}");
    }
}

#[tokio::test]
async fn a_cancelled_commit_is_continued_and_not_turned_into_an_abort() {
    let (broker, producer) = start("app").await;
    broker.state().coordinator.faults = [Fault::Silence].into();
    let transaction = delivered(&producer).await;
    let is_sent = async {
        while broker.state().coordinator.end_requests == 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        result = transaction.commit() => panic!("no answer was sent: {result:?}"),
        () = is_sent => {}
    }
    commit(&producer, &["b"]).await.unwrap();
    assert_eq!(broker.state().coordinator.outcomes, [Commit, Commit]);
}

#[tokio::test]
async fn a_forgotten_name_is_registered_again_and_a_made_up_one_is_replaced() {
    for config in [TransactionConfig::from("app"), TransactionConfig::default()] {
        let is_made_up = config.transactional_id.is_none();
        let (broker, producer) = start(config).await;
        broker.state().coordinator.faults =
            [Fault::Error(ErrorCode::InvalidProducerIdMapping)].into();
        assert!(commit(&producer, &["a"]).await.unwrap_err().is_retriable());
        commit(&producer, &["b"]).await.unwrap();
        let state = broker.state();
        let [first, second] = &state.coordinator.registrations[..] else {
            panic!("the producer registers twice");
        };
        assert_eq!(
            first.transactional_id != second.transactional_id,
            is_made_up
        );
        assert_eq!(second.ends_with_connection, is_made_up);
        // With its former identity it doesn't fence a successor.
        assert_eq!(second.producer_id >= 0, !is_made_up);
    }
}

#[tokio::test]
async fn a_transaction_needs_acks_from_all() {
    let broker = FakeBroker::start(1).await;
    let producer = client(&broker).await.producer(ProducerConfig {
        acks: Acks::Leader,
        ..ProducerConfig::default()
    });
    assert!(!producer.begin().await.unwrap_err().is_retriable());
}

/// Only has to compile: a transaction and its futures can move between threads.
#[allow(dead_code)]
fn a_transaction_can_be_spawned(producer: Producer, mut consumer: crate::Consumer) {
    tokio::spawn(async move {
        let (transaction, offsets) = (producer.begin().await?, crate::GroupOffsets::new());
        transaction.send(ProducerRecord::to(TOPIC)).await?;
        transaction.send_offsets(&consumer).await?;
        transaction.send_group_offsets("g", &offsets).await?;
        transaction.commit().await?;
        let _ = consumer.rewind().await;
        let admin = producer.inner.shared.client.admin();
        let _ = admin.describe_transaction("t").await;
        let _ = admin.hanging_among(Vec::new()).await;
        producer.begin().await?.abort().await
    });
}

#[tokio::test]
async fn a_transaction_does_not_sleep_through_the_backoff_of_a_dead_broker() {
    let mut broker = FakeBroker::start(1).await;
    let config = crate::ClientConfig {
        retry_backoff: Duration::from_secs(3600),
        retry_backoff_max: Duration::from_secs(3600),
        ..broker.address.as_str().into()
    };
    let client = Client::connect(config).await.unwrap();
    broker.stop().await;
    let connect = || client.broker_without_backoff(klamm_model::BrokerId(1), Purpose::Produce);
    let error = connect().await.unwrap_err();
    let again = tokio::time::timeout(SHORT_TIMEOUT, connect()).await;
    assert_eq!(again.unwrap().unwrap_err(), error);
}
