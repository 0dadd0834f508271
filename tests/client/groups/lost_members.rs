//! Members that die, hang or are restarted.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use klamm::client::{Client, ClientConfig, Commits, GroupConfig, GroupOffsets};
use klamm::model::{ErrorCode, Offset};
use klamm_harness::eventually_async;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::unbounded_channel;

use super::{
    Events, Notice, PARTITIONS, POLL, SESSION, TEST_TIMEOUT, TOPIC, Worker, await_shared, broker,
    expect, from_the_beginning, group, numbers, write,
};
use crate::{client, create};

#[tokio::test]
async fn others_take_over_the_uncommitted_records_of_a_member_that_dies() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    // It has a runtime of its own, with which it ends without a word.
    let runtime = Runtime::new().unwrap();
    let (to, mut done) = unbounded_channel();
    let address = broker.address.clone();
    let begun = to.clone();
    let dying = runtime.spawn(async move {
        let client = Client::connect(ClientConfig::from(address.as_str())).await;
        let never = Commits::Explicit;
        let group = GroupConfig {
            commits: never,
            ..group()
        };
        Worker::start(&client.unwrap(), group, &begun)
    });
    let dying = dying.await.unwrap();
    write(&client, "once").await;
    expect(&mut done, "once").await;
    let second = Worker::start(&client, group(), &to);
    await_shared(&[&dying, &second]).await;
    // The records of the moved partitions were processed again, since they weren't committed.
    for _ in 0..second.has().len() {
        done.recv().await.unwrap();
    }

    let died = Instant::now();
    runtime.shutdown_background();
    await_shared(&[&second]).await;
    let took = died.elapsed();
    assert!(took < SESSION + Duration::from_secs(10), "{took:?}");
    for _ in 0..dying.has().len() {
        done.recv().await.unwrap();
    }
    write(&client, "on").await;
    expect(&mut done, "on").await;
    second.stop().await;
}

#[tokio::test]
async fn a_member_that_does_not_poll_leaves_and_comes_back_with_the_next_poll() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    let impatient = GroupConfig {
        max_poll_interval: Duration::from_millis(800),
        ..group()
    };
    let events = Events::default();
    let mut still = client.consumer(from_the_beginning());
    let listening = events.clone();
    still.subscribe_with([TOPIC], impatient, listening).unwrap();
    let all: BTreeSet<i32> = (0..PARTITIONS).collect();
    while numbers(&still.assignment()) != all {
        still.poll(POLL).await.unwrap();
    }
    let (to, _done) = unbounded_channel();
    let patient = Worker::start(&client, group(), &to);
    await_shared(&[&patient]).await;
    let nothing: GroupOffsets = [((TOPIC.to_owned(), 0), Offset(0))].into();
    let error = still.commit_offsets(&nothing);
    assert_eq!(
        error.await.unwrap_err().code(),
        Some(ErrorCode::UnknownMemberId)
    );
    // Now it works again, and gets its share.
    let begun = Instant::now();
    while still.assignment().len() != 2 || patient.has().len() != 2 {
        assert!(begun.elapsed() < TEST_TIMEOUT, "{:?}", still.assignment());
        still.poll(POLL).await.unwrap();
    }
    let notices = events.came_and_went();
    assert_eq!(
        notices[..2],
        [Notice::Assigned(all.clone()), Notice::Lost(all)]
    );
    patient.stop().await;
}

#[tokio::test]
async fn a_restarted_static_member_gets_its_partitions_back_and_ends_its_predecessor() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    let named = |name: &str| GroupConfig {
        instance_id: Some(name.to_owned()),
        session_timeout: Duration::from_secs(20),
        ..group()
    };
    let (to, _done) = unbounded_channel();
    let first = Worker::start(&client, named("first"), &to);
    let second = Worker::start(&client, named("second"), &to);
    await_shared(&[&first, &second]).await;
    let (had, notices) = (first.has(), second.notices());
    first.stop().await;
    let first = Worker::start(&client, named("first"), &to);
    eventually_async("it has them again", || first.has() == had).await;
    assert_eq!(second.notices(), notices, "the other notices nothing");

    let usurper = Worker::start(&client, named("first"), &to);
    eventually_async("it has them now", || usurper.has() == had).await;
    let error = first.task.await.unwrap().unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::FencedInstanceId), "{error}");
    usurper.stop().await;
    second.stop().await;
}

#[tokio::test]
async fn a_static_member_that_restarts_during_a_handover_leaves_no_partition_unowned() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    let config = GroupConfig {
        instance_id: Some("first".to_owned()),
        session_timeout: TEST_TIMEOUT,
        ..group()
    };
    let mut giver = client.consumer(from_the_beginning());
    giver.subscribe([TOPIC], config.clone()).unwrap();
    while giver.assignment().is_empty() {
        giver.poll(POLL).await.unwrap();
    }
    // It rejoins in the background, but gives up partitions only in a poll.
    let (to, _done) = unbounded_channel();
    let taker = Worker::start(&client, group(), &to);
    eventually_async("it has joined", || !taker.events.generations().is_empty()).await;
    let restarted = Worker::start(&client, config, &to);
    await_shared(&[&restarted, &taker]).await;
}
