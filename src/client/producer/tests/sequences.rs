//! Sequence numbers, with a broker that has forgotten the producer.

use super::*;
use crate::fake_broker::{FakeBroker, Fault};
use crate::tests::client;

#[tokio::test]
async fn a_producer_continues_after_the_broker_has_forgotten_it() {
    let broker = FakeBroker::start(1).await;
    let producer = client(&broker).await.producer(one_record_a_batch());
    for round in 0..3 {
        let futures = send_numbers(&producer, round * 10..(round + 1) * 10).await;
        for (i, future) in futures.into_iter().enumerate() {
            assert_eq!(future.await.unwrap().offset.0, (round * 10 + i) as i64);
        }
        broker.state().logs[0].forget_producers();
    }
    let expected: Vec<String> = (0..30).map(|number| number.to_string()).collect();
    assert_eq!(broker.values(0), expected);
}

/// A partition that doesn't know the producer accepts any batch, so nothing may overtake the first one.
#[tokio::test]
async fn the_first_batches_stay_in_order_when_the_first_one_fails() {
    let broker = FakeBroker::start(1).await;
    let refused = Fault::Error(ErrorCode::NotLeaderOrFollower);
    broker.fail([refused], Fault::None);
    let producer = client(&broker).await.producer(one_record_a_batch());
    for future in send_numbers(&producer, 0..5).await {
        future.await.unwrap();
    }
    assert_eq!(broker.values(0), ["0", "1", "2", "3", "4"]);
}

#[tokio::test]
async fn nothing_overtakes_the_first_batch_of_a_transaction() {
    let broker = FakeBroker::start(1).await;
    broker.fail([Fault::Error(ErrorCode::NotLeaderOrFollower)], Fault::None);
    let producer = client(&broker).await.producer(one_record_a_batch());
    let transaction = producer.begin().await.unwrap();
    for value in ["a", "b", "c"] {
        let record = ProducerRecord::to(TOPIC).value(value.as_bytes());
        transaction.send(record).await.unwrap();
    }
    transaction.commit().await.unwrap();
    assert_eq!(broker.values(0), ["a", "b", "c"]);
    let requests = broker.state().produce_requests;
    assert_eq!(requests, 4, "only the first batch is sent twice");
}

#[tokio::test]
async fn a_batch_too_early_for_a_recreated_topic_is_delivered() {
    let broker = FakeBroker::start(1).await;
    let producer = client(&broker).await.producer(one_record_a_batch());
    for future in send_numbers(&producer, 0..5).await {
        future.await.unwrap();
    }
    broker.state().logs[0].forget_producers();
    let refused = Fault::Error(ErrorCode::NotLeaderOrFollower);
    broker.fail([refused], Fault::None);
    for future in send_numbers(&producer, 5..10).await {
        future.await.unwrap();
    }
    let mut values = broker.values(0);
    values.sort_unstable();
    let expected: Vec<String> = (0..10).map(|number| number.to_string()).collect();
    assert_eq!(values, expected);
}

/// The partition accepted the second batch as the start of a sequence, but its answer was an error.
#[tokio::test]
async fn batches_appended_behind_one_that_came_too_early_are_not_duplicated() {
    for behind in [1, 2, 3] {
        let broker = FakeBroker::start(1).await;
        let producer = client(&broker).await.producer(one_record_a_batch());
        for future in send_numbers(&producer, 0..5).await {
            future.await.unwrap();
        }
        broker.state().logs[0].forget_producers();
        let moved = ErrorCode::NotLeaderOrFollower;
        broker.fail([Fault::Error(moved), Fault::ErrorAfter(moved)], Fault::None);
        for future in send_numbers(&producer, 5..6 + behind).await {
            future.await.unwrap();
        }
        let mut values = broker.values(0);
        values.sort_unstable();
        let expected: Vec<String> = (0..6 + behind).map(|number| number.to_string()).collect();
        assert_eq!(values, expected);
    }
}

#[tokio::test]
async fn a_batch_that_may_be_appended_is_not_resent_under_a_new_identity() {
    let broker = FakeBroker::start(1).await;
    let producer = client(&broker).await.producer(one_record_a_batch());
    for future in send_numbers(&producer, 0..1).await {
        future.await.unwrap();
    }
    broker.fail(
        [Fault::DropAfter, Fault::Error(ErrorCode::UnknownProducerId)],
        Fault::None,
    );
    for future in send_numbers(&producer, 1..2).await {
        let error = future.await.unwrap_err();
        let is_unknown = matches!(error, ProduceError::DeliveryTimeout { .. });
        assert!(is_unknown, "{error}");
    }
    for future in send_numbers(&producer, 2..3).await {
        future.await.unwrap();
    }
    assert_eq!(broker.values(0), ["0", "1", "2"]);
}

#[tokio::test]
async fn a_batch_refused_before_the_append_is_resent_under_a_new_identity() {
    for code in [
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::NotEnoughReplicas,
    ] {
        let broker = FakeBroker::start(1).await;
        let producer = client(&broker).await.producer(one_record_a_batch());
        for future in send_numbers(&producer, 0..1).await {
            future.await.unwrap();
        }
        broker.fail(
            [
                Fault::Error(code),
                Fault::Error(ErrorCode::UnknownProducerId),
            ],
            Fault::None,
        );
        for future in send_numbers(&producer, 1..2).await {
            future.await.unwrap();
        }
        assert_eq!(broker.values(0), ["0", "1"]);
    }
}
