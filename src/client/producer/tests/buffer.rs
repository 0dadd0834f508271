//! The buffer of records that are not sent yet.

use std::assert_matches;
use std::future::Future;

use super::*;
use crate::fake_broker::FakeBroker;
use crate::tests::client;

#[tokio::test]
async fn sending_waits_while_the_buffer_is_full() {
    let broker = FakeBroker::start(1).await;
    broker.state().held = true;
    let config = ProducerConfig {
        buffer_bytes: 10_000,
        ..small_batches()
    };
    let producer = client(&broker).await.producer(config);
    let mut taken = 0;
    let record = ProducerRecord::to(TOPIC).value(&[b'x'; 100]);
    while let Ok(sent) =
        tokio::time::timeout(Duration::from_millis(200), producer.send(record)).await
    {
        sent.unwrap();
        taken += 100;
        assert!(taken <= 10_000, "the buffer has no bound");
    }
    assert!(
        (5_000..=10_000).contains(&taken),
        "{taken} bytes of values were taken"
    );
    broker.release();
    producer.send(record).await.unwrap();
    producer.flush().await;
    assert_eq!(broker.values(0).len(), taken / 100 + 1);
}

#[tokio::test]
async fn a_record_that_cannot_fit_is_refused_at_once() {
    let broker = FakeBroker::start(1).await;
    let config = ProducerConfig {
        buffer_bytes: 1000,
        ..ProducerConfig::default()
    };
    let producer = client(&broker).await.producer(config);
    let error = producer
        .send(ProducerRecord::to(TOPIC).value(&[0; 2000]))
        .await
        .unwrap_err();
    assert_matches!(error, ProduceError::RecordTooLarge { size_max: 1000, .. });
}

#[tokio::test]
async fn a_cancelled_send_adds_no_record() {
    let broker = FakeBroker::start(1).await;
    let producer = client(&broker).await.producer(one_record_a_batch());
    let record = ProducerRecord::to(TOPIC).value(b"x");
    producer.send(record).await.unwrap();
    let mut taken = 1;
    for _ in 0..100 {
        let mut sending = std::pin::pin!(producer.send(record));
        let looked_at = std::future::poll_fn(|context| {
            let polled = sending.as_mut().poll(context);
            std::task::Poll::Ready(polled.is_ready())
        });
        taken += usize::from(looked_at.await);
    }
    producer.flush().await;
    assert_eq!(broker.values(0).len(), taken);
}

#[tokio::test]
async fn a_closed_or_dropped_producer_delivers_its_records() {
    let broker = FakeBroker::start(1).await;
    let lingering = ProducerConfig {
        linger: Duration::from_secs(60),
        ..ProducerConfig::default()
    };
    let client = client(&broker).await;
    let producer = client.producer(lingering.clone());
    for _ in 0..10 {
        producer
            .send(ProducerRecord::to(TOPIC).value(b"x"))
            .await
            .unwrap();
    }
    producer.close().await;
    assert_eq!(broker.values(0).len(), 10);

    let producer = client.producer(lingering);
    let last = producer
        .send(ProducerRecord::to(TOPIC).value(b"y"))
        .await
        .unwrap();
    drop(producer);
    last.await.unwrap();
    assert_eq!(broker.values(0).len(), 11);
}
