//! Fetches and polls: all partitions take turns, and none waits for another.

use std::collections::BTreeSet;

use super::*;
use crate::fake_broker::TOPIC;
use crate::tests::{client, fill, read};

#[tokio::test]
async fn one_long_poll_covers_all_partitions_of_a_broker() {
    let broker = FakeBroker::start(10).await;
    let client = client(&broker).await;
    let config = ConsumerConfig {
        max_wait: Duration::from_millis(20),
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    for partition in 0..10 {
        let beginning = StartAt::Beginning;
        consumer.assign(TOPIC, partition, beginning).await.unwrap();
    }
    wait_until(|| {
        let state = broker.state();
        let last = state.fetches.last().unwrap();
        let partitions: usize = last.topics.iter().map(|topic| topic.partitions.len()).sum();
        last.max_wait_ms > 0 && partitions == 10
    })
    .await;
}

#[tokio::test]
async fn a_shorter_wait_ends_a_long_poll() {
    let broker = FakeBroker::start(1).await;
    let mut consumer = client(&broker).await.consumer(ConsumerConfig::default());
    consumer.set_max_wait(10 * TIMEOUT);
    consumer.assign(TOPIC, 0, StartAt::Beginning).await.unwrap();
    wait_until(|| broker.state().fetches.len() == 1).await;
    consumer.set_max_wait(5 * TIMEOUT);
    wait_until(|| consumer.caught_up_at(TOPIC, 0).is_some()).await;
}

#[tokio::test]
async fn a_seek_does_not_wait_for_a_long_poll() {
    let broker = FakeBroker::start(2).await;
    put(&broker, 1, 5);
    let client = client(&broker).await;
    let config = ConsumerConfig {
        max_wait: 10 * TIMEOUT,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    consumer.assign(TOPIC, 0, StartAt::Beginning).await.unwrap();
    wait_until(|| broker.state().fetches.len() == 1).await;
    for _ in 0..3 {
        consumer.assign(TOPIC, 1, StartAt::Beginning).await.unwrap();
        assert_eq!(
            offsets(&poll(&mut consumer).await.unwrap()),
            [0, 1, 2, 3, 4]
        );
    }
}

#[tokio::test]
async fn partitions_take_turns_in_fetches() {
    let broker = FakeBroker::start(4).await;
    for partition in 0..4 {
        put(&broker, partition, 50);
    }
    let client = client(&broker).await;
    let config = ConsumerConfig {
        fetch_bytes_max: 1,
        buffer_bytes: 1,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    consumer
        .assign_topic(TOPIC, StartAt::Beginning)
        .await
        .unwrap();
    let mut read_of = [0; 4];
    for (partition, _, _) in in_time(read(&mut consumer, 40)).await {
        read_of[partition as usize] += 1;
    }
    assert_eq!(read_of, [10; 4]);
}

#[tokio::test]
async fn partitions_take_turns_in_polls() {
    let broker = FakeBroker::start(3).await;
    for partition in 0..3 {
        put(&broker, partition, 50);
    }
    let client = client(&broker).await;
    let config = ConsumerConfig {
        poll_bytes_max: 1,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    consumer
        .assign_topic(TOPIC, StartAt::Beginning)
        .await
        .unwrap();
    let mut read_of = [0; 3];
    for (partition, _, _) in in_time(read(&mut consumer, 30)).await {
        read_of[partition as usize] += 1;
    }
    assert_eq!(read_of, [10; 3]);
}

#[tokio::test]
async fn a_slow_metadata_refresh_stalls_no_other_partition() {
    let broker = FakeBroker::start(2).await;
    put(&broker, 0, 100);
    broker.state().logs[1].leaderless = true;
    let client = client(&broker).await;
    let config = ConsumerConfig {
        partition_bytes_max: 1,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    consumer.assign(TOPIC, 0, StartAt::Beginning).await.unwrap();
    broker.state().metadata_held = true;
    let zero = StartAt::Offset(Offset::ZERO);
    consumer.assign(TOPIC, 1, zero).await.unwrap();
    assert_eq!(in_time(read(&mut consumer, 100)).await.len(), 100);
}

#[tokio::test]
async fn a_partition_answered_twice_is_read_once() {
    let broker = FakeBroker::start(2).await;
    put(&broker, 0, 3);
    put(&broker, 1, 3);
    broker.state().answers_twice = true;
    let client = client(&broker).await;
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer
        .assign_topic(TOPIC, StartAt::Beginning)
        .await
        .unwrap();
    let read = in_time(read(&mut consumer, 6)).await;
    let different: BTreeSet<_> = read.iter().map(|(p, offset, _)| (p, offset)).collect();
    assert_eq!((read.len(), different.len()), (6, 6));
}

#[tokio::test]
async fn a_consumer_reads_records_while_they_are_produced() {
    let broker = FakeBroker::start(3).await;
    let client = client(&broker).await;
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer
        .assign_topic(TOPIC, StartAt::Beginning)
        .await
        .unwrap();
    let writer = client.clone();
    let writing = tokio::spawn(async move { fill(&writer, 500, Codec::Lz4).await });
    assert_eq!(in_time(read(&mut consumer, 500)).await.len(), 500);
    writing.await.unwrap();
}
