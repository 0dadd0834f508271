//! A node whose disk doesn't respond any more, without an error.

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm_harness::Cluster;
use klamm_harness::small_disks::HangingDisk;
use klamm_model::BrokerId;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_leader_whose_disk_hangs_leaves_the_lead_to_another() {
    hang_the_leaders_disk("never").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_leader_whose_direct_write_hangs_leaves_the_lead_to_another() {
    hang_the_leaders_disk("always").await;
}

async fn hang_the_leaders_disk(direct_io: &str) {
    let mut cluster = Cluster::start();
    let leader = BrokerId(1);
    cluster.node(leader).stop();
    cluster
        .node(leader)
        .configure(&[("KLAMM__LOG__DIRECT_IO", direct_io)]);
    let data = cluster.node(leader).data_dir();
    let disk = HangingDisk::in_place_of(data);
    cluster.restart(&[leader]);
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2, 3]).await;
    // Then the cluster has to notice by itself.
    loop {
        let controller = cluster.controller(&client).await;
        if controller == leader {
            break;
        }
        cluster.node(controller).stop();
        cluster.restart(&[controller]);
    }
    cluster.await_in_sync("orders").await;
    cluster.await_leader("orders", leader).await;
    let producer = client.producer(ProducerConfig::default());
    let send = async |value: &[u8]| {
        let record = ProducerRecord::to("orders").value(value);
        producer.send(record).await.unwrap().await.unwrap();
    };
    send(b"before").await;
    disk.hang();
    send(b"meanwhile").await;
    let client = cluster.client_of(BrokerId(2)).await;
    assert_ne!(cluster.leader(&client, "orders").await, leader);
    disk.resume();
    cluster.await_in_sync("orders").await;
    cluster.stop();
    cluster.assert_replicas_equal();
}
