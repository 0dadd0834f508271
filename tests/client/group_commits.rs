//! When members commit, and which offsets: only those of records that the application has processed, and none after the
//! member has lost its partitions.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use klamm::client::{
    Client, ClientConfig, ClientError, Commits, ConsumerConfig, GroupConfig, GroupOffsets,
    RebalanceListener, TopicPartition,
};
use klamm::model::{ErrorCode, Offset};
use klamm_harness::eventually_async;
use tokio::sync::mpsc::unbounded_channel;

use crate::groups::{GROUP, PARTITIONS, TEST_TIMEOUT, TOPIC};
use crate::groups::{
    Worker, await_committed, await_state, broker, committed, from_the_beginning, group, write,
};
use crate::{client, create};

/// A member that commits only what it is asked to.
fn explicit() -> GroupConfig {
    GroupConfig {
        commits: Commits::Explicit,
        ..group()
    }
}

#[tokio::test]
async fn explicit_commits_cover_only_records_that_a_poll_returned() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    for round in ["one", "two", "three"] {
        write(&client, round).await;
    }
    let one_at_a_time = ConsumerConfig {
        poll_bytes_max: 1,
        ..from_the_beginning()
    };
    let mut consumer = client.consumer(one_at_a_time);
    consumer.subscribe([TOPIC], explicit()).unwrap();
    let first = consumer.poll(TEST_TIMEOUT).await.unwrap();
    assert_eq!(first.records_len(), 1);
    let batch = first.iter().next().unwrap();
    let partition = batch.partition();
    consumer.commit().await.unwrap();
    let mut expected = vec![-1; PARTITIONS as usize];
    // Where it starts is known of the others: that is committed too.
    eventually_async("starts are known", || {
        (0..PARTITIONS).all(|p| consumer.position(TOPIC, p).is_some())
    })
    .await;
    consumer.commit().await.unwrap();
    expected.fill(0);
    expected[partition as usize] = 1;
    assert_eq!(committed(&client).await, expected);

    consumer.poll(TEST_TIMEOUT).await.unwrap();
    assert_eq!(committed(&client).await, expected, "not by itself");
    let further: GroupOffsets = [((TOPIC.to_owned(), partition), Offset(3))].into();
    consumer.commit_offsets(&further).await.unwrap();
    expected[partition as usize] = 3;
    assert_eq!(committed(&client).await, expected);
    let foreign: GroupOffsets = [((TOPIC.to_owned(), 99), Offset(3))].into();
    let error = consumer.commit_offsets(&foreign).await.unwrap_err();
    assert_matches!(error, ClientError::Invalid(_), "{error}");
    consumer.close().await.unwrap();
    assert_eq!(committed(&client).await, expected);
}

/// Answers where it stands when it is to give something up.
struct Bookkeeper(Offset);

impl RebalanceListener for Bookkeeper {
    fn on_assigned(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        let starts = partitions.iter().cloned();
        starts.map(|partition| (partition, Offset(1))).collect()
    }

    fn on_revoked(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        let ends = partitions.iter().cloned();
        ends.map(|partition| (partition, self.0)).collect()
    }
}

#[tokio::test]
async fn a_listener_sets_the_start_and_the_committed_offsets() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    write(&client, "zero").await;
    write(&client, "one").await;
    let mut consumer = client.consumer(from_the_beginning());
    let books = Bookkeeper(Offset(2));
    consumer.subscribe_with([TOPIC], explicit(), books).unwrap();
    let mut seen = 0;
    while seen < PARTITIONS as usize {
        for batch in &consumer.poll(TEST_TIMEOUT).await.unwrap() {
            assert!(batch.records().all(|record| record.offset == Offset(1)));
            seen += batch.len();
        }
    }
    consumer.close().await.unwrap();
    assert_eq!(committed(&client).await, vec![2; PARTITIONS as usize]);
}

#[tokio::test]
async fn records_of_the_last_poll_are_not_committed_and_dropping_commits_nothing() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    write(&client, "first").await;
    let one_at_a_time = ConsumerConfig {
        poll_bytes_max: 1,
        ..from_the_beginning()
    };
    let mut consumer = client.consumer(one_at_a_time);
    consumer.subscribe([TOPIC], group()).unwrap();
    for _ in 0..PARTITIONS {
        let polled = consumer.poll(TEST_TIMEOUT).await.unwrap();
        assert_eq!(polled.records_len(), 1);
    }
    // The last one may still be worked on: the others are committed, and where it starts.
    let begun = Instant::now();
    loop {
        let mut seen = committed(&client).await;
        seen.sort_unstable();
        if seen == [0, 1, 1, 1] {
            break;
        }
        assert!(begun.elapsed() < TEST_TIMEOUT, "{seen:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    consumer.poll(Duration::ZERO).await.unwrap();
    await_committed(&client, 1).await;

    write(&client, "second").await;
    let mut handed_out = 0;
    while handed_out < PARTITIONS as usize {
        handed_out += consumer.poll(TEST_TIMEOUT).await.unwrap().records_len();
    }
    drop(consumer);
    let (to, mut done) = unbounded_channel();
    let next = Worker::start(&client, group(), &to);
    await_committed(&client, 2).await;
    let again = done.recv().await.unwrap();
    assert!(again.2.starts_with("second"), "{again:?}");
    next.stop().await;
}

/// Polls until it has been handed out a record of each partition, and commits nothing; then it stands still, heartbeats
/// too, until it is told to go on.
fn stand_still(
    address: String,
    is_still: mpsc::Sender<()>,
    goes_on: mpsc::Receiver<()>,
) -> Result<(), ClientError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.unwrap().block_on(async {
        let client = Client::connect(ClientConfig::from(address.as_str())).await?;
        let mut consumer = client.consumer(from_the_beginning());
        consumer.subscribe([TOPIC], explicit())?;
        let mut handed_out = 0;
        while handed_out < PARTITIONS as usize {
            handed_out += consumer.poll(TEST_TIMEOUT).await?.records_len();
        }
        is_still.send(()).unwrap();
        goes_on.recv().unwrap();
        // It finds out that it is no member any more, and becomes one again; its application doesn't know yet.
        await_state(&client, "Stable").await;
        consumer.commit().await
    })
}

#[tokio::test]
async fn a_member_does_not_commit_records_from_before_it_lost_its_partitions() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    write(&client, "one").await;
    let (is_still, stands) = mpsc::channel();
    let (go_on, goes_on) = mpsc::channel();
    let address = broker.address.clone();
    let still = std::thread::spawn(move || stand_still(address, is_still, goes_on));
    tokio::task::spawn_blocking(move || stands.recv())
        .await
        .unwrap()
        .unwrap();
    // Its session ends, and others do more than it has done.
    await_state(&client, "Empty").await;
    let further = (0..PARTITIONS).map(|partition| ((TOPIC.to_owned(), partition), Offset(3)));
    client
        .admin()
        .set_group_offsets(GROUP, &further.collect())
        .await
        .unwrap();
    go_on.send(()).unwrap();
    let refused = tokio::task::spawn_blocking(|| still.join())
        .await
        .unwrap()
        .unwrap()
        .unwrap_err();
    assert_eq!(
        refused.code(),
        Some(ErrorCode::UnknownMemberId),
        "{refused}"
    );
    assert_eq!(committed(&client).await, vec![3; PARTITIONS as usize]);
}
