//! Records that are not delivered: timeouts, refusals and permanent errors.

use std::assert_matches;

use super::*;
use crate::fake_broker::{FakeBroker, Fault};
use crate::tests::client;

#[tokio::test]
async fn retries_stop_at_the_delivery_timeout_and_later_records_are_delivered() {
    for fault in [
        Fault::Error(ErrorCode::NotEnoughReplicas),
        Fault::Silence,
        Fault::DropBefore,
    ] {
        let broker = FakeBroker::start(1).await;
        broker.script(move |_| fault);
        let config = ProducerConfig {
            delivery_timeout: Duration::from_millis(100),
            ..small_batches()
        };
        let producer = client(&broker).await.producer(config);
        let record = ProducerRecord::to(TOPIC).value(b"lost");
        let error = producer.send(record).await.unwrap().await.unwrap_err();
        assert_matches!(error, ProduceError::DeliveryTimeout { .. }, "{error}");
        assert!(error.is_retriable() && error.to_string().contains("t-0"));

        broker.script(|_| Fault::None);
        let record = ProducerRecord::to(TOPIC).value(b"good");
        producer.send(record).await.unwrap().await.unwrap();
        // Whether the last attempt was appended isn't known.
        let values = broker.values(0);
        assert_eq!(
            values.iter().filter(|value| *value == "good").count(),
            1,
            "{values:?}"
        );
        assert_eq!(producer.stats().failed, 1);
        assert_eq!(producer.first_error(), Some(error));
    }
}

#[tokio::test]
async fn a_refused_batch_fails_alone_and_later_ones_keep_their_order() {
    let broker = FakeBroker::start(1).await;
    broker.script(|data| {
        let poison = data.records.0.windows(6).any(|bytes| bytes == b"poison");
        match poison {
            true => Fault::Error(ErrorCode::InvalidTimestamp),
            false => Fault::None,
        }
    });
    let config = ProducerConfig {
        batch_bytes: 1,
        ..small_batches()
    };
    let producer = client(&broker).await.producer(config);
    let mut futures = Vec::new();
    for i in 0..100 {
        let value = match i % 10 {
            5 => format!("poison {i}"),
            _ => i.to_string(),
        };
        let record = ProducerRecord::to(TOPIC).value(value.as_bytes());
        futures.push(producer.send(record).await.unwrap());
    }
    for (i, future) in futures.into_iter().enumerate() {
        let outcome = future.await;
        match outcome {
            Err(ProduceError::Refused { code, .. }) => {
                assert_eq!((i % 10, code), (5, ErrorCode::InvalidTimestamp));
            }
            outcome => assert!(outcome.is_ok() && i % 10 != 5, "{i}: {outcome:?}"),
        }
    }
    let expected: Vec<String> = (0..100)
        .filter(|i| i % 10 != 5)
        .map(|i| i.to_string())
        .collect();
    assert_eq!(broker.values(0), expected);
}

#[tokio::test]
async fn a_partition_that_lost_records_accepts_nothing_more_from_its_producer() {
    let broker = FakeBroker::start(2).await;
    let producer = client(&broker).await.producer(small_batches());
    let record = ProducerRecord::to(TOPIC).partition(0).value(b"x");
    producer.send(record).await.unwrap().await.unwrap();
    broker.script(|_| Fault::Error(ErrorCode::OutOfOrderSequenceNumber));
    let error = producer.send(record).await.unwrap().await.unwrap_err();
    assert!(matches!(error, ProduceError::Fatal { .. }) && !error.is_retriable());
    assert_eq!(producer.send(record).await.unwrap_err(), error);
    broker.script(|_| Fault::None);
    producer
        .send(record.partition(1))
        .await
        .unwrap()
        .await
        .unwrap();
}

#[tokio::test]
async fn outcomes_are_reported_in_order_even_for_unsent_batches() {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let broker = FakeBroker::start(1).await;
    broker.fail([Fault::None, Fault::None], Fault::Silence);
    let (outcomes, known) = std::sync::mpsc::channel();
    let config = ProducerConfig {
        in_flight_max: 2,
        delivery_timeout: TIMEOUT,
        delivery_listener: Some(Arc::new(move |outcome| {
            if outcome.result.is_ok() {
                // Blocks the sender until the waiting batches have timed out.
                std::thread::sleep(TIMEOUT);
            }
            let error = outcome.result.as_ref().map_err(ToString::to_string);
            outcomes.send(error.err()).unwrap();
        })),
        ..one_record_a_batch()
    };
    let producer = client(&broker).await.producer(config);
    // The first batch is sent alone.
    for future in send_numbers(&producer, 0..1).await {
        future.await.unwrap();
    }
    send_numbers(&producer, 1..4).await;
    producer.flush().await;
    let known: Vec<String> = known.try_iter().flatten().collect();
    assert_eq!(known.len(), 2);
    assert!(known[0].ends_with("the broker did not answer"), "{known:?}");
    assert!(
        known[1].ends_with("earlier batches took too long"),
        "{known:?}"
    );
}

#[tokio::test]
async fn a_permanent_error_is_reported_at_once() {
    let broker = FakeBroker::start(1).await;
    let producer = client(&broker).await.producer(one_record_a_batch());
    broker.state().cluster_id = "another";
    for future in send_numbers(&producer, 0..3).await {
        let error = tokio::time::timeout(Duration::from_secs(20), future)
            .await
            .expect("long before the delivery timeout")
            .unwrap_err();
        assert!(error.to_string().contains("cluster another"), "{error}");
    }
}

#[tokio::test]
async fn the_delivery_timeout_holds_while_the_answer_to_a_later_batch_is_missing() {
    let broker = FakeBroker::start(1).await;
    broker.fail([Fault::Error(ErrorCode::NotEnoughReplicas)], Fault::Silence);
    let config = ProducerConfig {
        delivery_timeout: Duration::from_millis(100),
        ..one_record_a_batch()
    };
    let producer = client(&broker).await.producer(config);
    send_numbers(&producer, 0..3).await;
    tokio::time::timeout(Duration::from_secs(10), producer.flush())
        .await
        .expect("no longer than the delivery timeout");
    assert_eq!(producer.stats().failed, 3);
}
