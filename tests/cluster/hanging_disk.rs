//! A node whose disk doesn't respond any more, without an error.

use std::time::Instant;

use klamm_harness::history::{Copies, check};
use klamm_harness::http::request;
use klamm_harness::mixed_writers::{MixedWriters, ONE_REQUEST, PARTITIONS, TOPIC};
use klamm_harness::small_disks::HangingDisk;
use klamm_harness::{Cluster, FINDS_SLOW_NODES, NODES, eventually};

use crate::RECORDS_BETWEEN;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_leader_whose_disk_hangs_leaves_the_lead_to_another() {
    hang_the_leaders_disk("ext4", &[FINDS_SLOW_NODES]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_leader_whose_direct_write_hangs_leaves_the_lead_to_another() {
    let direct = ("KLAMM__LOG__DIRECT_IO", "always");
    hang_the_leaders_disk("ext4", &[FINDS_SLOW_NODES, direct]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_leader_whose_btrfs_hangs_leaves_the_lead_to_another() {
    hang_the_leaders_disk("btrfs", &[FINDS_SLOW_NODES]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "mounts a file system, which needs root"]
async fn a_node_whose_disk_hangs_withdraws_if_nobody_may_declare_it_slow() {
    hang_the_leaders_disk("ext4", &[(FINDS_SLOW_NODES.0, "0")]).await;
}

/// The node is also the active controller. The writers are Klamm's and librdkafka's, and stay connected to it.
async fn hang_the_leaders_disk(file_system: &str, settings: &[(&str, &str)]) {
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), settings);
    let victim = NODES[0];
    cluster.node(victim).stop();
    let disk = HangingDisk::in_place_of(cluster.node(victim).data_dir(), file_system);
    cluster.restart(&[victim]);
    let http = cluster.serve_http();
    let client = cluster.client().await;
    cluster.create_partitions(&client, TOPIC, PARTITIONS).await;
    loop {
        let controller = cluster.controller(&client).await;
        if controller == victim {
            break;
        }
        cluster.node(controller).stop();
        cluster.restart(&[controller]);
    }
    cluster.await_in_sync(TOPIC).await;
    let writers = MixedWriters::start(&cluster, &[ONE_REQUEST]).await;
    writers.await_all(RECORDS_BETWEEN).await;

    let hung = Instant::now();
    disk.hang();
    writers.await_all(RECORDS_BETWEEN).await;
    println!("all writers continue after {:?}", hung.elapsed());
    eventually("the node isn't ready", || {
        !matches!(request(http[0], "GET", "/health/ready", ""), Ok((200, _)))
    });
    disk.resume();

    cluster.await_in_sync(TOPIC).await;
    for (partition, sent) in (0..PARTITIONS).zip(writers.stop().await) {
        let read = cluster.read_partition(&client, TOPIC, partition).await;
        check(&sent, &read, Copies::One).unwrap();
    }
    cluster.stop();
}
