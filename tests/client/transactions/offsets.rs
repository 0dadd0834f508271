//! A consumer's offsets in transactions.

use klamm::client::{Commits, Consumer, GroupConfig, GroupOffsets};

use super::*;
use crate::groups::from_the_beginning;

const IN: &str = "in";
const GROUP: &str = "copiers";

fn member(client: &Client, topic: &str, commits: Commits) -> Consumer {
    let mut consumer = client.consumer(from_the_beginning());
    let config = GroupConfig {
        commits,
        heartbeat_interval: Duration::from_millis(20),
        ..GroupConfig::from(GROUP)
    };
    consumer.subscribe([topic], config).unwrap();
    consumer
}

/// Appends a record to each partition of [`IN`].
async fn feed(client: &Client, partitions: i32) {
    let producer = client.producer(ProducerConfig::default());
    for partition in 0..partitions {
        let record = ProducerRecord::to(IN).partition(partition).value(b"input");
        producer.send(record).await.unwrap().await.unwrap();
    }
}

/// The offsets of the next records.
async fn poll(consumer: &mut Consumer, records: usize) -> Vec<i64> {
    let mut offsets = Vec::new();
    let polling = async {
        while offsets.len() < records {
            for batch in &consumer.poll(TEST_TIMEOUT).await.unwrap() {
                offsets.extend(batch.records().map(|record| record.offset.0));
            }
        }
    };
    timeout(TEST_TIMEOUT, polling)
        .await
        .expect("records arrive");
    offsets
}

async fn group_offsets(client: &Client) -> Vec<i64> {
    let offsets = client.admin().group_offsets(GROUP).await.unwrap();
    offsets.values().map(|offset| offset.0).collect()
}

#[tokio::test]
async fn offsets_count_with_their_transaction_and_a_rewind_repeats_the_rest() {
    let (_broker, client) = start().await;
    create(&client, IN, 1).await;
    let producer = client.producer(ProducerConfig::default());
    let mut consumer = member(&client, IN, Commits::Explicit);
    for offset in 0..2 {
        feed(&client, 1).await;
        assert_eq!(poll(&mut consumer, 1).await, [offset]);
        let aborted = write(&producer, "aborted").await;
        aborted.send_offsets(&consumer).await.unwrap();
        drop(aborted);
        consumer.rewind().await.unwrap();

        assert_eq!(poll(&mut consumer, 1).await, [offset]);
        let transaction = write(&producer, "copy").await;
        transaction.send_offsets(&consumer).await.unwrap();
        transaction.commit().await.unwrap();
        assert_eq!(group_offsets(&client).await, [offset + 1]);
    }
    assert_eq!(committed(&client).await, ["copy", "copy"]);

    // The next owner waits for offsets that are pending.
    feed(&client, 1).await;
    poll(&mut consumer, 1).await;
    let pending = producer.begin().await.unwrap();
    pending.send_offsets(&consumer).await.unwrap();
    consumer.leave().await;
    feed(&client, 1).await;
    let mut next = member(&client, IN, Commits::Explicit);
    assert!(
        next.poll(Duration::from_millis(300))
            .await
            .unwrap()
            .is_empty()
    );
    pending.commit().await.unwrap();
    assert_eq!(poll(&mut next, 1).await, [3]);
}

#[tokio::test]
async fn a_transaction_fails_if_a_partition_of_its_records_has_moved() {
    let (_broker, client) = start().await;
    create(&client, IN, 2).await;
    feed(&client, 2).await;
    let producer = client.producer(ProducerConfig::default());
    let mut first = member(&client, IN, Commits::Explicit);
    poll(&mut first, 2).await;
    let transaction = write(&producer, "twice").await;

    let mut second = member(&client, IN, Commits::Automatic(TEST_TIMEOUT));
    tokio::select! {
        again = poll(&mut second, 1) => assert_eq!(again, [0]),
        more = poll(&mut first, 1) => panic!("{more:?}"),
    }
    let error = transaction.send_offsets(&first).await.unwrap_err();
    assert!(error.is_retriable(), "{error}");
    assert_eq!(transaction.commit().await, Err(error));
    assert!(committed(&client).await.is_empty());

    let retry = write(&producer, "twice").await;
    let error = retry.send_offsets(&first).await.unwrap_err();
    assert!(error.to_string().contains("rewind"), "{error}");
    drop(retry);
    first.rewind().await.unwrap();
    let transaction = producer.begin().await.unwrap();
    transaction.send_offsets(&first).await.unwrap();
    transaction.abort().await.unwrap();

    let transaction = producer.begin().await.unwrap();
    let error = transaction.send_offsets(&second).await.unwrap_err();
    assert!(error.to_string().contains("Commits::Explicit"), "{error}");
}

#[tokio::test]
async fn markers_and_aborted_records_are_no_lag_and_an_open_transaction_is() {
    let (_broker, client) = start().await;
    let (producer, admin) = (client.producer(ProducerConfig::default()), client.admin());
    let transaction = write(&producer, "read").await;
    let offsets = GroupOffsets::from([((OUT.into(), 0), Offset(1)), ((OUT.into(), 1), Offset(0))]);
    transaction
        .send_group_offsets(GROUP, &offsets)
        .await
        .unwrap();
    transaction.commit().await.unwrap();
    write(&producer, "aborted").await.abort().await.unwrap();
    until_none_is_open(&client).await;
    let group = admin.group_members(GROUP).await.unwrap().unwrap();
    let lags = async || -> Vec<Option<i64>> {
        let lags = admin.group_lag(&group).await.unwrap();
        lags.iter().map(|lag| lag.records()).collect()
    };
    assert_eq!(lags().await, [Some(0), Some(4)]);

    let open = write(&producer, "open").await;
    open.send_group_offsets(GROUP, &offsets).await.unwrap();
    assert_eq!(lags().await, [Some(4), Some(5)]);
    open.abort().await.unwrap();
    until_none_is_open(&client).await;

    // A member commits the offsets after the last markers.
    let mut consumer = member(&client, OUT, Commits::Automatic(TEST_TIMEOUT));
    while (0..2).any(|partition| consumer.position(OUT, partition) != Some(Offset(6))) {
        timeout(TEST_TIMEOUT, consumer.poll(2 * TEST_TIMEOUT))
            .await
            .unwrap()
            .unwrap();
    }
    consumer.close().await.unwrap();
    assert_eq!(group_offsets(&client).await, [6, 6]);

    // Records that were deleted before the group read them stay its lag.
    let back = producer.begin().await.unwrap();
    back.send_group_offsets(GROUP, &offsets).await.unwrap();
    back.commit().await.unwrap();
    until_none_is_open(&client).await;
    admin.delete_records(OUT, 1, Offset::NONE).await.unwrap();
    assert_eq!(lags().await, [Some(0), Some(6)]);
}
