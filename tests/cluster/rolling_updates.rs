//! What tells an operator, or Kubernetes, that the next node may stop.

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm::model::BrokerId;
use klamm_harness::http::get;
use klamm_harness::{Cluster, NODES, eventually};

use crate::command_line::{fails, succeeds};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stays_ready_during_an_election() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let controller = cluster.controller(&client).await;
    let other = NODES.into_iter().find(|id| *id != controller).unwrap();
    let http = cluster.node(other).http;
    eventually("it is ready", || get(http, "/health/ready").0 == 200);
    // Without a closed connection, the election takes a timeout.
    cluster.node(controller).pause();
    eventually("another node is the active controller", || {
        let (status, body) = get(http, "/health/ready");
        assert_eq!(status, 200, "{body}");
        let active = "kafka_controller_kafkacontroller_activecontrollercount 1";
        let mut others = NODES.into_iter().filter(|id| *id != controller);
        others.any(|id| get(cluster.node(id).http, "/metrics").1.contains(active))
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_ready_and_others_may_stop_only_when_its_replicas_are_in_sync() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let ok_to_stop = |nodes| ["cluster", "ok-to-stop", nodes];
    assert_eq!(succeeds(&cluster, &ok_to_stop("1")), "node 1 can stop\n");
    let both = fails(&cluster, &ok_to_stop("1,2"));
    assert!(
        both.contains("lose their majority (1 of 3") && both.contains("(orders-0)"),
        "{both}"
    );
    assert!(fails(&cluster, &ok_to_stop("7")).contains("there is no broker 7"));

    // The replica can't catch up, since its node doesn't accept a record of this size.
    let frame_bytes_max = "KLAMM__LISTENERS__PEER__FRAME_BYTES_MAX";
    let lagging = cluster.node(BrokerId(3));
    lagging.stop();
    let producer = client.producer(ProducerConfig::default());
    let record = ProducerRecord::to("orders").value(&[7; 100_000]);
    producer.send(record).await.unwrap().await.unwrap();
    lagging.configure(&[
        ("KLAMM__LOG__MESSAGE_MAX_BYTES", "1000"),
        (frame_bytes_max, "50000"),
    ]);
    lagging.restart();
    let http = lagging.http;
    eventually(
        "it waits for its replica",
        || matches!(get(http, "/health/ready"), (503, why) if why.contains("1 replica to catch up")),
    );
    let refusal = fails(&cluster, &ok_to_stop("1"));
    assert!(
        refusal.contains("1 partition would have too few") && !refusal.contains("majority"),
        "{refusal}"
    );
    succeeds(&cluster, &ok_to_stop("3"));

    cluster
        .node(BrokerId(3))
        .configure(&[(frame_bytes_max, "1000000")]);
    cluster.node(BrokerId(3)).kill_and_restart();
    succeeds(&cluster, &["cluster", "ok-to-stop", "1", "--wait", "1m"]);
    eventually("it is ready", || get(http, "/health/ready").0 == 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_with_one_replica_keeps_its_node_from_stopping_unless_it_is_ignored() {
    let cluster = Cluster::start();
    cluster
        .create_on(&cluster.client().await, "scratch", &[2])
        .await;
    succeeds(&cluster, &["cluster", "ok-to-stop", "1"]);
    assert!(fails(&cluster, &["cluster", "ok-to-stop", "2"]).contains("(scratch-0)"));
    succeeds(
        &cluster,
        &["cluster", "ok-to-stop", "2", "--ignore-unreplicated"],
    );
}

#[test]
fn the_only_voter_can_never_stop() {
    let cluster = Cluster::start_single(&[]);
    let refusal = fails(
        &cluster,
        &["cluster", "ok-to-stop", "1", "--ignore-unreplicated"],
    );
    assert!(refusal.contains("lose their majority"), "{refusal}");
}
