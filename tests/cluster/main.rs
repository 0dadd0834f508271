//! Three nodes, each a process, which are killed while clients write.
//!
//! `KLAMM_ROUNDS` sets how many nodes are killed in a row, and `KLAMM_SEED` repeats which.
#![cfg(feature = "cli")]

mod accidents;
mod balance;
mod clocks;
mod comes_back;
mod command_line;
mod damaged_metadata;
mod data_links;
mod encrypted_links;
mod full_disk;
mod groups;
mod growth;
mod hanging_disk;
mod large_batches;
mod metrics;
mod nearest;
mod no_log;
mod observers;
mod placement;
mod portable;
mod quarantine;
mod readers;
mod repair;
mod rolling_updates;
mod schemas;
mod services;
mod settings;
mod shorter_logs;
mod sleep;
mod slow_nodes;
mod stops;
mod throttles;
mod transactions;
mod upgrade;
mod writers;

use std::time::{Duration, Instant};

use klamm::model::BrokerId;
use klamm_harness::history::{Copies, check};
use klamm_harness::{Cluster, NODES, env_number};

use writers::Writers;

/// How many records are acknowledged from one event to the next.
const RECORDS_BETWEEN: usize = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_the_kill_of_any_node_and_writers_continue() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 3).await;
    let mut gaps = Vec::new();
    let seed = env_number("KLAMM_SEED", 1);
    for round in 0..env_number("KLAMM_ROUNDS", 3) {
        writers.await_more(RECORDS_BETWEEN).await;
        // The leader first: that is the one that matters.
        let victim = match round {
            0 => cluster.leader(&client, "orders").await,
            _ => BrokerId(1 + ((seed * 7 + round * 5) % 3) as i32),
        };
        let killed = Instant::now();
        cluster.node(victim).kill();
        writers.await_more(RECORDS_BETWEEN).await;
        gaps.push((victim.0, writers.longest_gap_since(killed)));
        cluster.node(victim).restart();
        cluster.await_in_sync("orders").await;
    }
    println!("killed, and the longest gap between two acknowledgements after it: {gaps:?}");
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
    cluster.assert_replicas_equal();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_name_the_next_leader_right_after_the_last_was_killed() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let controller = cluster.controller(&client).await;
    let mut others = (1..=3).filter(|id| *id != controller.0);
    let (leader, next) = (others.next().unwrap(), others.next().unwrap());
    cluster.create_on(&client, "orders", &[leader, next]).await;
    cluster.await_leader("orders", BrokerId(leader)).await;
    let client = cluster.client_of(controller).await;
    cluster.node(BrokerId(leader)).kill();
    assert_eq!(cluster.leader(&client, "orders").await, BrokerId(next));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_costs_no_write_and_all_nodes_may_stop_at_once() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    let mut gaps = Vec::new();
    for id in [1, 2, 3] {
        writers.await_more(RECORDS_BETWEEN).await;
        let signalled = Instant::now();
        cluster.node(BrokerId(id)).stop();
        writers.await_more(RECORDS_BETWEEN).await;
        gaps.push(writers.longest_gap_since(signalled));
        cluster.node(BrokerId(id)).restart();
        cluster.await_in_sync("orders").await;
    }
    println!("the longest gap between two acknowledgements in each restart: {gaps:?}");
    let sent = writers.stop().await;
    for id in NODES {
        cluster.node(id).kill();
    }
    cluster.restart(&NODES);
    let client = cluster.client().await;
    cluster.await_in_sync("orders").await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writers_go_on_while_the_leader_hangs_with_their_connections_open() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    for _ in 0..2 {
        writers.await_more(RECORDS_BETWEEN).await;
        let leader = cluster.leader(&client, "orders").await;
        let stopped = Instant::now();
        cluster.node(leader).pause();
        writers.await_more(RECORDS_BETWEEN).await;
        let gap = writers.longest_gap_since(stopped);
        println!("{leader} hangs, and the longest gap after that is {gap:?}");
        cluster.node(leader).resume();
        cluster.await_in_sync("orders").await;
    }
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_hung_does_not_depose_the_active_controller_when_it_is_back() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let controller = cluster.controller(&client).await;
    let client = cluster.client_of(controller).await;
    let term = cluster.quorum_at(controller).await.leader_epoch;
    for victim in (1..=3).map(BrokerId).filter(|id| *id != controller) {
        cluster.node(victim).pause();
        // By then it would have stood for election.
        cluster.await_fenced(&client, victim).await;
        cluster.node(victim).resume();
        cluster.await_in_sync("orders").await;
        let quorum = cluster.quorum_at(controller).await;
        assert_eq!((quorum.leader_id, quorum.leader_epoch), (controller, term));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_nothing_is_acknowledged_and_reads_go_on() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 1).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let leader = cluster.leader(&client, "orders").await;
    let others = (1..=3).map(BrokerId).filter(|id| *id != leader);
    let others: Vec<BrokerId> = others.collect();
    for id in &others {
        cluster.node(*id).kill();
    }
    // Records in flight may still be acknowledged.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let before = writers.acknowledged();
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    assert_eq!(
        writers.acknowledged(),
        before,
        "one node alone has acknowledged"
    );
    assert!(cluster.poll_count(leader, "orders").await > 0);
    cluster.restart(&others);
    writers.await_more(RECORDS_BETWEEN).await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_lost_its_disk_comes_back_by_itself() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let victim = cluster.leader(&client, "orders").await;
    cluster.node(victim).kill();
    cluster.node(victim).wipe();
    writers.await_more(RECORDS_BETWEEN).await;
    // Somebody took it for gone for good.
    client.admin().unregister_broker(victim).await.unwrap();
    cluster.node(victim).restart();
    cluster.await_in_sync("orders").await;
    writers.await_more(RECORDS_BETWEEN).await;
    damaged_metadata::await_healed(&cluster);
    // Scripts for earlier releases still readmit it.
    let status = growth::json_of(&cluster, &["cluster", "status"]);
    let copy = &status["quorum"]["voters"][victim.0 as usize - 1]["directory"];
    client
        .admin()
        .readmit_voter(victim, copy.as_str().unwrap())
        .await
        .unwrap();
    // It counts again: the others are enough only together with it.
    let other = (1..=3).map(BrokerId).find(|id| *id != victim).unwrap();
    cluster.node(other).kill();
    writers.await_more(RECORDS_BETWEEN).await;
    cluster.node(other).restart();
    cluster.await_in_sync("orders").await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
    cluster.assert_replicas_equal();
}
