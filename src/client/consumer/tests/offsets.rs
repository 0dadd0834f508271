//! Seeks, offset resets and impossible offsets.

use std::assert_matches;

use super::*;
use crate::fake_broker::TOPIC;
use crate::tests::{client, read};
use klamm_model::ErrorCode;

#[tokio::test]
async fn an_offset_reset_keeps_records_fetched_before() {
    let broker = FakeBroker::start(1).await;
    put(&broker, 0, 5);
    let client = client(&broker).await;
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        max_wait: Duration::from_millis(20),
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    consumer.assign(TOPIC, 0, StartAt::Beginning).await.unwrap();
    wait_until(|| asks_for(&broker, 5)).await;
    {
        let log = &mut broker.state().logs[0];
        (log.start, log.end) = (30, 30);
    }
    put(&broker, 0, 2);
    wait_until(|| asks_for(&broker, 32)).await;
    assert_eq!(
        offsets(&poll(&mut consumer).await.unwrap()),
        [0, 1, 2, 3, 4, 30, 31]
    );
    assert_eq!(consumer.position(TOPIC, 0), Some(Offset(32)));
}

#[tokio::test]
async fn an_offset_out_of_range_is_reported_after_the_records_before_it() {
    let broker = FakeBroker::start(1).await;
    put(&broker, 0, 5);
    let client = client(&broker).await;
    let config = ConsumerConfig {
        max_wait: Duration::from_millis(20),
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config);
    consumer.assign(TOPIC, 0, StartAt::Beginning).await.unwrap();
    wait_until(|| asks_for(&broker, 5)).await;
    {
        let log = &mut broker.state().logs[0];
        (log.start, log.end) = (30, 30);
    }
    assert_eq!(
        offsets(&poll(&mut consumer).await.unwrap()),
        [0, 1, 2, 3, 4]
    );
    let error = poll(&mut consumer).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::OffsetOutOfRange));
}

#[tokio::test]
async fn a_seek_keeps_the_fetched_records_of_other_partitions() {
    let broker = FakeBroker::start(2).await;
    put(&broker, 0, 10);
    put(&broker, 1, 10);
    let client = client(&broker).await;
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer
        .assign_topic(TOPIC, StartAt::Beginning)
        .await
        .unwrap();
    wait_until(|| asks_for(&broker, 10)).await;
    consumer
        .seek(TOPIC, 0, StartAt::Offset(Offset(7)))
        .await
        .unwrap();
    let mut seen: Vec<_> = in_time(read(&mut consumer, 13)).await;
    seen.sort();
    let seen: Vec<_> = seen.iter().map(|(p, offset, _)| (*p, *offset)).collect();
    let expected = (7..10).map(|offset| (0, offset));
    let expected = expected.chain((0..10).map(|offset| (1, offset)));
    assert_eq!(seen, expected.collect::<Vec<_>>());
    let state = broker.state();
    let topics = state.fetches.iter().flat_map(|fetch| &fetch.topics);
    let again = topics
        .flat_map(|topic| &topic.partitions)
        .filter(|asked| asked.partition == 1 && asked.fetch_offset == Offset::ZERO);
    assert_eq!(again.count(), 1, "nothing is fetched twice");
}

#[tokio::test]
async fn the_largest_offsets_do_not_overflow() {
    let broker = FakeBroker::start(1).await;
    {
        let log = &mut broker.state().logs[0];
        log.batches
            .push(batch(i64::MAX - 2, &[b"a", b"b"], Codec::None));
        log.end = i64::MAX;
    }
    let client = client(&broker).await;
    let mut consumer = client.consumer(ConsumerConfig::default());
    let last = StartAt::Offset(Offset(i64::MAX - 1));
    consumer.assign(TOPIC, 0, last).await.unwrap();
    assert_eq!(offsets(&poll(&mut consumer).await.unwrap()), [i64::MAX - 1]);
    assert_eq!(consumer.position(TOPIC, 0), Some(Offset(i64::MAX)));
    spoil(&broker, 0, |bytes| {
        bytes[..8].copy_from_slice(&(i64::MAX - 1).to_be_bytes())
    });
    consumer.seek(TOPIC, 0, last).await.unwrap();
    let error = poll(&mut consumer).await.unwrap_err();
    assert_matches!(error, ClientError::Corrupt { .. }, "{error}");
    let end = StartAt::Offset(Offset(i64::MAX));
    consumer.seek(TOPIC, 0, end).await.unwrap();
    let error = consumer
        .seek(TOPIC, 0, StartAt::Offset(Offset(i64::MIN)))
        .await
        .unwrap_err();
    assert_matches!(error, ClientError::Invalid(_), "{error}");
}

#[tokio::test]
async fn impossible_listed_offsets_are_refused() {
    let broker = FakeBroker::start(1).await;
    let client = client(&broker).await;
    let mut consumer = client.consumer(ConsumerConfig::default());
    for wrong in [i64::MIN, -2, -1] {
        broker.state().listed_offset = Some(wrong);
        for from in [
            StartAt::Beginning,
            StartAt::End,
            StartAt::Time(Timestamp(5)),
        ] {
            let error = consumer.assign(TOPIC, 0, from).await.unwrap_err();
            assert_matches!(error, ClientError::Garbled { .. }, "{error}");
        }
    }
}
