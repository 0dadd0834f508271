//! The partition of each record.

use super::*;
use crate::fake_broker::FakeBroker;
use crate::tests::client;
use crate::{ClientConfig, partition_of_key};

#[tokio::test]
async fn keys_map_to_the_same_partitions_as_in_kafka() {
    let broker = FakeBroker::start(7).await;
    let producer = client(&broker).await.producer(ProducerConfig::default());
    for key in ["a", "b", "21", "foobar"] {
        let record = ProducerRecord::to(TOPIC).key(key.as_bytes()).value(b"");
        let delivery = producer.send(record).await.unwrap().await.unwrap();
        assert_eq!(delivery.partition, partition_of_key(key.as_bytes(), 7));
    }
    let record = ProducerRecord::to(TOPIC).partition(6).value(b"x");
    let delivery = producer.send(record).await.unwrap().await.unwrap();
    assert_eq!(delivery.partition, 6);
    let error = producer
        .send(ProducerRecord::to(TOPIC).partition(7))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("t-7"), "{error}");
}

#[tokio::test]
async fn records_without_a_key_are_spread_over_all_partitions_in_full_batches() {
    let broker = FakeBroker::start(4).await;
    let config = ProducerConfig {
        batch_bytes: 2000,
        linger: Duration::from_secs(60),
        ..ProducerConfig::default()
    };
    let producer = client(&broker).await.producer(config);
    for _ in 0..4000 {
        producer
            .send(ProducerRecord::to(TOPIC).value(&[b'x'; 100]))
            .await
            .unwrap();
    }
    producer.flush().await;
    for partition in 0..4 {
        let len = broker.values(partition).len();
        assert!(
            (800..=1200).contains(&len),
            "{len} records in one of 4 partitions"
        );
    }
    let requests = broker.state().produce_requests;
    assert!(
        requests < 300,
        "{requests} requests for 4000 records, of which 17 fit into one"
    );
}

#[tokio::test]
async fn a_producer_uses_new_partitions() {
    let broker = FakeBroker::start(1).await;
    let config = ClientConfig {
        metadata_age_max: Duration::ZERO,
        ..ClientConfig::from(broker.address.as_str())
    };
    let client = Client::connect(config).await.unwrap();
    let producer = client.producer(ProducerConfig {
        batch_bytes: 1,
        ..ProducerConfig::default()
    });
    let record = ProducerRecord::to(TOPIC).value(b"x");
    producer.send(record).await.unwrap().await.unwrap();
    broker.state().logs.push(Default::default());
    let mut sent = 0;
    while producer
        .send(record)
        .await
        .unwrap()
        .await
        .unwrap()
        .partition
        == 0
    {
        sent += 1;
        assert!(sent < 10_000, "partition 1 is never used");
    }
}

#[tokio::test]
async fn records_for_a_removed_partition_fail_soon_and_later_ones_go_to_another() {
    let broker = FakeBroker::start(3).await;
    broker.recreate_topic(3);
    let producer = client(&broker).await.producer(one_record_a_batch());
    let keys = (0..).map(|key: i32| key.to_string());
    let mut keys = keys.filter(|key| partition_of_key(key.as_bytes(), 3) == 2);
    let key = keys.next().unwrap();
    let record = ProducerRecord::to(TOPIC).key(key.as_bytes()).value(b"x");
    let delivery = producer.send(record).await.unwrap().await.unwrap();
    assert_eq!(delivery.partition, 2);

    broker.recreate_topic(1);
    let delivery = producer.send(record).await.unwrap();
    let error = tokio::time::timeout(SHORT_TIMEOUT, delivery).await;
    let error = error
        .expect("long before the delivery timeout")
        .unwrap_err();
    assert!(error.to_string().contains("t-2"), "{error}");
    assert!(error.is_retriable(), "{error}");
    let delivery = producer.send(record).await.unwrap().await.unwrap();
    assert_eq!(delivery.partition, 0);
    let error = producer.send(record.partition(2)).await.unwrap_err();
    assert!(error.to_string().contains("t-2"), "{error}");
}
