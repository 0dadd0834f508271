//! The controller moves replicas and leaders by itself.

use std::collections::BTreeSet;

use klamm::client::Client;
use klamm::model::BrokerId;
use klamm::protocol::describe_balance::Response;
use klamm_harness::history::Outcome;
use klamm_harness::{Cluster, EAGER_BALANCER, NODES, WAIT_MAX};
use tokio::time::{Duration, sleep, timeout};

use crate::RECORDS_BETWEEN;
use crate::command_line::succeeds;
use crate::writers::Writers;

const PARTITIONS: i32 = 24;

/// Waits until nothing moves or is planned, and the brokers have these numbers of replicas.
async fn await_rest(client: &Client, is_expected: impl Fn(&[u64]) -> bool) -> Response {
    let mut last = None;
    let rested = async {
        loop {
            last = client.admin().describe_balance().await.ok();
            let is_at_rest = |it: &Response| {
                let replicas = Vec::from_iter(it.brokers.iter().map(|it| it.replicas));
                it.moving == 0 && it.moves.is_empty() && is_expected(&replicas)
            };
            if let Some(plan) = last.clone().filter(is_at_rest) {
                return plan;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    let rested = timeout(WAIT_MAX, rested).await;
    rested.unwrap_or_else(|_| panic!("the balancer doesn't rest: {last:#?}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_gets_its_share_and_when_it_dies_its_replicas_are_rebuilt_while_clients_write() {
    let settings = [
        &EAGER_BALANCER[..],
        &[("KLAMM__LOG__SLEEP_AFTER_MS", "200")],
    ]
    .concat();
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &settings);
    let client = cluster.client().await;
    cluster
        .create_partitions(&client, "orders", PARTITIONS)
        .await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;

    assert_eq!(
        succeeds(&cluster, &["cluster", "balance", "off"]).trim(),
        "self-balancing is off"
    );
    let newcomer = cluster.join();
    let mut explained = String::new();
    klamm_harness::eventually_async("the plan is explained", || {
        explained = succeeds(&cluster, &["cluster", "balance", "--dry-run"]);
        explained.contains("of the average number of replicas, and broker 4 has 0 %")
    })
    .await;
    assert!(explained.contains("self-balancing is off"), "{explained}");
    assert_eq!(
        client.admin().describe_balance().await.unwrap().brokers[3].replicas,
        0
    );

    succeeds(&cluster, &["cluster", "balance", "on"]);
    // The next controller continues whatever this one has begun.
    let controller = cluster.controller(&client).await;
    cluster.node(controller).kill_and_restart();
    let even = await_rest(&client, |replicas| {
        replicas.len() == 4 && replicas.iter().all(|it| (15..=21).contains(it))
    })
    .await;
    assert!(
        even.brokers.iter().all(|it| (4..=8).contains(&it.leaders)),
        "{even:#?}"
    );
    writers.await_more(RECORDS_BETWEEN).await;

    cluster.node(newcomer).kill();
    let repaired = await_rest(&client, |replicas| replicas == [24, 24, 24, 0]).await;
    assert_eq!(
        (repaired.brokers[3].broker_id, &*repaired.brokers[3].state),
        (BrokerId(4), "dead")
    );
    writers.await_more(RECORDS_BETWEEN).await;
    let sent = writers.stop().await;
    let mut read = BTreeSet::new();
    for partition in 0..PARTITIONS {
        read.extend(cluster.read_partition(&client, "orders", partition).await);
    }
    let acknowledged = sent.into_iter().map(|it| match it.outcome {
        Outcome::Acknowledged(offset) => (offset, it.value),
        other => panic!("a write has the outcome {other:?}"),
    });
    assert!(
        read == acknowledged.collect(),
        "the logs differ from what was acknowledged"
    );
}
