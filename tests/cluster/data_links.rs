//! Nodes with several arbiters replicate over several links, which fail independently.

use klamm::model::{BrokerId, ErrorCode};
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, NODES, WAIT_MAX, eventually};

const PARTITIONS: i32 = 60;
const SETTINGS: [(&str, &str); 1] = [("KLAMM__ACTORS__ARBITERS", "2")];
const LEADER: BrokerId = NODES[0];
const FOLLOWER: BrokerId = NODES[1];
const SECOND_LINK: &str = "2-data2";

/// A cluster, a connection to [`LEADER`], and the partitions that it leads.
async fn start() -> (Cluster, Wire, Vec<i32>) {
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &SETTINGS);
    let client = cluster.client().await;
    cluster
        .create_partitions(&client, "orders", PARTITIONS)
        .await;
    cluster.await_in_sync("orders").await;
    let mut wire = Wire::connect(cluster.node(LEADER).address.parse().unwrap()).unwrap();
    let led = wire
        .topic("orders")
        .partitions
        .into_iter()
        .filter(|it| it.leader_id == LEADER);
    (cluster, wire, led.map(|it| it.partition_index).collect())
}

fn write_to_each(wire: &mut Wire, partitions: &[i32], value: &str) {
    for partition in partitions {
        eventually("the record is replicated", || {
            wire.produce("orders", *partition, ACKS_ALL, batch(&[value]))
                .error_code
                .is_ok()
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_continues_after_any_link_has_crashed() {
    let (cluster, mut wire, partitions) = start().await;
    for link in [SECOND_LINK, "2-data"] {
        assert_eq!(wire.inject("peer_link", link, "panic", 0), ErrorCode::None);
        write_to_each(&mut wire, &partitions, link);
    }
    cluster.await_in_sync("orders").await;
    cluster.assert_replicas_equal();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_that_stays_down_does_not_keep_the_partitions_of_others_out_of_sync() {
    let (mut cluster, mut wire, partitions) = start().await;
    cluster.node(FOLLOWER).stop();
    eventually("the link is down", || {
        wire.actor("peer_link", SECOND_LINK)
            .detail
            .starts_with("down")
    });
    let stall_ms = 3 * WAIT_MAX.as_millis() as i32;
    assert_eq!(
        wire.inject("peer_link", SECOND_LINK, "stall", stall_ms),
        ErrorCode::None
    );
    write_to_each(&mut wire, &partitions, "missed");
    cluster.node(FOLLOWER).restart();
    eventually("about half of the partitions are in sync", || {
        let all = wire.topic("orders").partitions;
        let in_sync = partitions
            .iter()
            .filter(|it| all[**it as usize].isr_nodes.contains(&FOLLOWER));
        (8..=12).contains(&in_sync.count())
    });
}
