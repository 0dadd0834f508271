//! Members that share topics, and the calls that their listeners get.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use klamm::client::{Assignor, Client, ClientConfig, ClientError, ConsumerConfig, GroupConfig};
use klamm::model::ErrorCode;
use klamm_harness::eventually_async;
use tokio::sync::mpsc::unbounded_channel;

use super::{
    GROUP, Notice, PARTITIONS, POLL, TEST_TIMEOUT, TOPIC, Worker, await_shared, broker, committed,
    expect, from_the_beginning, group, write,
};
use crate::{client, create};

#[tokio::test]
async fn members_share_a_topic_and_hand_over_without_a_record_twice() {
    for assignor in Assignor::ALL {
        let broker = broker();
        let client = client(&broker).await;
        create(&client, TOPIC, PARTITIONS).await;
        let group = || GroupConfig {
            assignors: vec![assignor],
            ..group()
        };
        let (to, mut done) = unbounded_channel();
        let first = Worker::start(&client, group(), &to);
        write(&client, "alone").await;
        expect(&mut done, "alone").await;
        await_shared(&[&first]).await;

        let second = Worker::start(&client, group(), &to);
        await_shared(&[&first, &second]).await;
        write(&client, "together").await;
        expect(&mut done, "together").await;
        let all: BTreeSet<i32> = (0..PARTITIONS).collect();
        let given_up = match assignor {
            Assignor::CooperativeSticky => second.has(),
            Assignor::Range | Assignor::RoundRobin => all.clone(),
        };
        assert_eq!(
            first.notices()[..2],
            [Notice::Assigned(all), Notice::Revoked(given_up)]
        );

        first.stop().await;
        await_shared(&[&second]).await;
        write(&client, "left").await;
        expect(&mut done, "left").await;
        second.stop().await;
        assert_eq!(committed(&client).await, vec![3; PARTITIONS as usize]);
        let described = client.admin().describe_group(GROUP).await.unwrap();
        assert_eq!(described.group_state, "Empty");
    }
}

/// They all use the same connection, on which their requests wait for each other.
#[tokio::test]
async fn a_client_can_have_many_members_of_a_group() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    let (to, mut done) = unbounded_channel();
    let workers: Vec<Worker> = (0..20)
        .map(|_| Worker::start(&client, group(), &to))
        .collect();
    eventually_async("all are in the same generation", || {
        let latest = |worker: &Worker| worker.events.generations().last().map(|it| it.0);
        let first = latest(&workers[0]);
        first.is_some() && workers.iter().all(|worker| latest(worker) == first)
    })
    .await;
    let all: Vec<&Worker> = workers.iter().collect();
    await_shared(&all).await;
    write(&client, "many").await;
    expect(&mut done, "many").await;
}

#[tokio::test]
async fn a_listener_hears_of_each_generation_and_in_each_a_partition_has_one_owner() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    let (to, _done) = unbounded_channel();
    let first = Worker::start(&client, group(), &to);
    await_shared(&[&first]).await;
    let second = Worker::start(&client, group(), &to);
    await_shared(&[&first, &second]).await;
    let events = [first.events.clone(), second.events.clone()];
    first.stop().await;
    await_shared(&[&second]).await;

    let mut owners = BTreeMap::new();
    for (member, events) in events.iter().enumerate() {
        let generations = events.generations();
        let numbers: Vec<i32> = generations.iter().map(|it| it.0).collect();
        assert!(numbers[0] > 0 && numbers.is_sorted(), "{numbers:?}");
        for (generation, owned) in generations {
            for partition in owned {
                let owner = owners.entry((generation, partition)).or_insert(member);
                assert_eq!(*owner, member, "{partition} in {generation}");
            }
        }
    }
    let described = client.admin().describe_group(GROUP).await.unwrap();
    let ids = events[1].0.lock().unwrap().clone();
    let id = ids.iter().find_map(|notice| match notice {
        Notice::Joined(_, id) => Some(id),
        _ => None,
    });
    assert_eq!(id, Some(&described.members[0].member_id));
    second.stop().await;
}

#[tokio::test]
async fn new_partitions_are_shared_and_a_topic_that_comes_later_is_read() {
    let broker = broker();
    let config = ClientConfig {
        metadata_age_max: Duration::from_millis(100),
        ..ClientConfig::from(broker.address.as_str())
    };
    let client = Client::connect(config).await.unwrap();
    let mut consumer = client.consumer(from_the_beginning());
    consumer.subscribe([TOPIC], group()).unwrap();
    consumer.poll(POLL).await.unwrap();
    create(&client, TOPIC, 1).await;
    let begun = Instant::now();
    for count in [1, PARTITIONS] {
        if count > 1 {
            let admin = client.admin();
            admin.create_partitions(TOPIC, count).await.unwrap();
        }
        while consumer.assignment().len() != count as usize {
            assert!(
                begun.elapsed() < TEST_TIMEOUT,
                "{:?}",
                consumer.assignment()
            );
            consumer.poll(POLL).await.unwrap();
        }
    }
    consumer.close().await.unwrap();
}

#[tokio::test]
async fn invalid_subscriptions_and_settings_are_refused() {
    let broker = broker();
    let client = client(&broker).await;
    create(&client, TOPIC, PARTITIONS).await;
    // Nothing is committed, and nobody says where to start then.
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer.subscribe([TOPIC], group()).unwrap();
    let error = consumer.poll(TEST_TIMEOUT).await.unwrap_err();
    let says = "group workers has no committed offset for partition work-";
    assert!(error.to_string().starts_with(says), "{error}");
    let error = consumer.subscribe([TOPIC], group()).unwrap_err();
    assert_matches!(error, ClientError::Invalid(_), "{error}");
    let assigned = consumer.assign_topic(TOPIC, klamm::client::StartAt::End);
    assert_matches!(assigned.await, Err(ClientError::Invalid(_)));
    consumer.close().await.unwrap();

    let mut consumer = client.consumer(from_the_beginning());
    let hasty = GroupConfig {
        session_timeout: Duration::from_millis(1),
        heartbeat_interval: Duration::ZERO,
        ..group()
    };
    consumer.subscribe([TOPIC], hasty).unwrap();
    for _ in 0..2 {
        let error = consumer.poll(TEST_TIMEOUT).await.unwrap_err();
        let code = Some(ErrorCode::InvalidSessionTimeout);
        assert_eq!(error.code(), code, "{error}");
    }
    let nameless = GroupConfig::from("");
    consumer.unsubscribe().await.unwrap_err();
    assert!(consumer.subscribe([TOPIC], nameless).is_err());
    assert!(consumer.subscribe([], group()).is_err());
    assert!(consumer.commit().await.is_err(), "it is in no group");
}
