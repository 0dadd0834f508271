//! More nodes than voters: the fourth node has replicas and clients like any other, and follows the metadata.

use std::time::{Duration, Instant};

use crate::command_line::succeeds;
use klamm::model::{BrokerId, ErrorCode};
use klamm_harness::Cluster;
use klamm_harness::history::{Copies, check};

use crate::RECORDS_BETWEEN;
use crate::placement::reassign;
use crate::writers::Writers;

const FOURTH: BrokerId = BrokerId(4);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fourth_node_gets_replicas_is_killed_and_comes_back_and_nothing_is_lost() {
    let mut cluster = Cluster::start_nodes(4);
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[4, 1, 2]).await;
    let writers = Writers::start(&cluster, "orders", 3).await;
    writers.await_more(RECORDS_BETWEEN).await;
    assert_eq!(cluster.leader(&client, "orders").await, FOURTH);
    let killed = Instant::now();
    cluster.node(FOURTH).kill();
    writers.await_more(RECORDS_BETWEEN).await;
    let gap = writers.longest_gap_since(killed);
    println!("the longest gap after the fourth node was killed: {gap:?}");
    cluster.node(FOURTH).restart();
    cluster.await_replicas("orders", &[4, 1, 2]).await;
    // It leads again, and gives that away when it ends in good order.
    cluster.await_leader("orders", FOURTH).await;
    cluster.node(FOURTH).stop();
    writers.await_more(RECORDS_BETWEEN).await;
    cluster.node(FOURTH).restart();
    cluster.await_replicas("orders", &[4, 1, 2]).await;
    // Away from it, and back.
    let none = ErrorCode::None;
    assert_eq!(reassign(&client, "orders", Some(&[1, 2, 3])).await, none);
    cluster.await_replicas("orders", &[1, 2, 3]).await;
    cluster.await_log_removed(FOURTH).await;
    assert_eq!(reassign(&client, "orders", Some(&[3, 4, 1])).await, none);
    cluster.await_replicas("orders", &[3, 4, 1]).await;
    writers.await_more(RECORDS_BETWEEN).await;
    // One that has lost its disk needs no readmission, since it has no vote to have forgotten.
    cluster.node(FOURTH).kill();
    cluster.node(FOURTH).wipe();
    cluster.node(FOURTH).restart();
    cluster.await_replicas("orders", &[3, 4, 1]).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
    let log = cluster.log(FOURTH);
    assert!(log == cluster.log(BrokerId(3)), "the replicas differ");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_follows_the_next_leader_of_the_quorum_and_forwards_requests() {
    let mut cluster = Cluster::start_nodes(4);
    let all = cluster.client().await;
    cluster.create_on(&all, "orders", &[4, 1, 2]).await;
    // From now on a client that knows the fourth one only.
    let client = cluster.client_of(FOURTH).await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    for id in 1..=3 {
        let leader = cluster.quorum_at(FOURTH).await.leader_id;
        writers.await_more(RECORDS_BETWEEN).await;
        let killed = Instant::now();
        cluster.node(leader).kill();
        writers.await_more(RECORDS_BETWEEN).await;
        let gap = writers.longest_gap_since(killed);
        println!(
            "voter {leader}, which led, was killed, and the longest gap after that is {gap:?}"
        );
        cluster
            .create_on_now(&client, &format!("new-{id}"), &[4])
            .await;
        let quorum = cluster.quorum_at(FOURTH).await;
        assert_ne!(quorum.leader_id, leader);
        cluster.node(leader).restart();
        cluster.await_replicas("orders", &[4, 1, 2]).await;
    }
    // The voter that leads knows how far it is, and everybody tells so.
    let begun = Instant::now();
    loop {
        let quorum = cluster.quorum_at(FOURTH).await;
        let ids: Vec<i32> = quorum.observers.iter().map(|o| o.replica_id.0).collect();
        let voters = quorum.current_voters.iter().map(|v| v.replica_id.0);
        assert_eq!(voters.collect::<Vec<_>>(), [1, 2, 3]);
        let is_there = quorum.observers.iter().any(|observer| {
            observer.log_end_offset == quorum.high_watermark
                && observer.last_caught_up_timestamp.0 > 0
        });
        if ids == [4] && is_there {
            break;
        }
        assert!(begun.elapsed() < Duration::from_secs(20), "{quorum:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let status = succeeds(&cluster, &["cluster", "status"]);
    let observer = status.lines().find(|line| line.contains("observer"));
    let observer = observer.unwrap_or_else(|| panic!("{status}"));
    assert!(observer.trim_start().starts_with("4  observer"), "{status}");
    let sent = writers.stop().await;
    let read = cluster.read_all(&all, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
}
