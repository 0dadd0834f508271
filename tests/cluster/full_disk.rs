//! A node without room on its disk.

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm::model::BrokerId;
use klamm_harness::small_disks::SmallDisk;
use klamm_harness::{Cluster, eventually};

use crate::command_line::succeeds;

const DISK_BYTES: usize = 40 << 20;
const RECORD_BYTES: usize = 900_000;
/// More than what is allocated ahead of small writes.
const RECORDS: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_leader_without_room_leaves_the_lead_to_another() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let leader = cluster.leader(&client, "orders").await;
    cluster.node(leader).stop();
    let data = cluster.node(leader).data_dir();
    let disk = SmallDisk::in_place_of(data, DISK_BYTES);
    cluster.restart(&[leader]);
    cluster.await_leader("orders", leader).await;
    disk.fill();
    let producer = client.producer(ProducerConfig::default());
    for _ in 0..RECORDS {
        let record = ProducerRecord::to("orders").value(&[7; RECORD_BYTES]);
        producer.send(record).await.unwrap().await.unwrap();
    }
    assert_ne!(cluster.leader(&client, "orders").await, leader);
    disk.grow();
    cluster.await_in_sync("orders").await;
    cluster.stop();
    cluster.assert_replicas_equal();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_move_that_fills_its_disk_is_cancelled() {
    let mut cluster = Cluster::start_single(&[("KLAMM__CLUSTER__BALANCE_INTERVAL_MS", "500")]);
    let run = |cluster: &Cluster, line: &str| succeeds(cluster, &Vec::from_iter(line.split(' ')));
    run(&cluster, "topic create orders --partitions 1");
    let producer = cluster.client().await.producer(ProducerConfig::default());
    for _ in 0..DISK_BYTES / RECORD_BYTES {
        let record = ProducerRecord::to("orders").value(&[7; RECORD_BYTES]);
        producer.send(record).await.unwrap().await.unwrap();
    }
    let small = cluster.join();
    cluster.node(small).stop();
    let _disk = SmallDisk::in_place_of(cluster.node(small).data_dir(), DISK_BYTES);
    cluster.restart(&[small]);
    cluster.await_all_active(&cluster.client().await).await;
    run(&cluster, "cluster balance on");
    run(&cluster, "topic reassign execute orders --brokers 2");
    eventually("the move is cancelled", || {
        !run(&cluster, "topic reassign list").contains("orders")
    });
    cluster.await_leader("orders", BrokerId(1)).await;
    cluster.stop();
}
