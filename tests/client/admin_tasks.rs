//! `klamm::admin`, as a Rust program uses it.

use std::assert_matches;

use klamm::admin::offsets::{self, Target};
use klamm::admin::{AdminError, brokers, drain, reassignment};
use klamm::client::ProducerConfig;
use klamm::model::{BrokerId, Offset, Timestamp};
use klamm_harness::{Cluster, Node};

use super::{client, create, send_numbers};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_is_previewed_and_then_carried_out_in_a_task() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[3, 1]).await;
    let (admin, broker) = (client.admin(), BrokerId(3));
    let task = tokio::spawn(async move {
        let before = reassignment::current(&admin).await.unwrap();
        let targets = brokers::available(&admin).await.unwrap();
        let unknown = drain::plan(&admin, BrokerId(9), &targets).await;
        assert_matches!(unknown, Err(AdminError::UnknownBroker(..)));

        let plan = drain::plan(&admin, broker, &targets).await.unwrap();
        let expected = r#"{"topic":"orders","partition":0,"replicas":[1,2]}"#;
        let json = reassignment::to_json(&plan);
        assert!(json.contains(expected), "{json}");
        assert_eq!(reassignment::current(&admin).await.unwrap(), before);

        let mut results = Vec::new();
        let started = reassignment::start(&admin, &plan, |it| results.push(it.result));
        started.await.unwrap();
        assert_eq!(results, vec![Ok(()); plan.len()]);
        drain::wait(&admin, broker, |_| {}).await.unwrap();
        let states = reassignment::wait(&admin, &plan, |_| {}).await.unwrap();
        assert_eq!(states, vec![reassignment::State::Moved; plan.len()]);
    });
    task.await.unwrap();
}

#[tokio::test]
async fn a_reset_stays_within_the_partition_and_changes_nothing_until_it_is_applied() {
    let broker = Node::start();
    let client = client(&broker).await;
    create(&client, "orders", 1).await;
    let producer = client.producer(ProducerConfig::default());
    send_numbers(&producer, "orders", 0..10).await;
    producer.close().await;
    let (admin, topics) = (client.admin(), ["orders".to_owned()]);
    let plan = async |target| {
        offsets::plan_reset(&admin, "g", &topics, target)
            .await
            .unwrap()
    };
    for (target, expected) in [
        (Target::Offset(Offset(99)), 10),
        (Target::Shift(4), 4),
        // In a request, this timestamp would mean the end.
        (Target::Time(Timestamp(-1)), 0),
    ] {
        assert_eq!(plan(target).await[0].to, Offset(expected), "{target:?}");
    }
    let of_committed = offsets::plan_reset(&admin, "g", &[], Target::Latest).await;
    assert_matches!(of_committed, Err(AdminError::NoCommittedOffsets));

    let changes = plan(Target::Shift(4)).await;
    offsets::reset(&admin, "g", &changes).await.unwrap();
    let back = &plan(Target::Shift(-1)).await[0];
    assert_eq!((back.from, back.to), (Offset(4), Offset(3)));
}
