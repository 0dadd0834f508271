//! Metrics and health checks that need several nodes.

use std::net::SocketAddr;

use klamm::client::{ProducerRecord, Resource};
use klamm::model::Offset;
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::http::get;
use klamm_harness::{Cluster, NODES, eventually};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_has_a_lag_for_partitions_on_any_node() {
    let mut cluster = Cluster::start();
    let nodes = cluster.serve_http();
    let client = cluster.client().await;
    for id in NODES {
        let topic = format!("on-{id}");
        cluster.create_on(&client, &topic, &[id.0]).await;
        let records = [ProducerRecord::to(&topic); 3];
        client
            .appender(&topic, 0)
            .append(Offset(0), &records)
            .await
            .unwrap();
        let offsets = [((topic.as_str().into(), 0), Offset(1))].into();
        client
            .admin()
            .set_group_offsets("readers", &offsets)
            .await
            .unwrap();
        let lag =
            format!(r#"kafka_consumergroup_lag_sum{{consumergroup="readers",topic="{topic}"}} 2"#);
        eventually("one node reports the lag", || {
            let metrics = nodes.iter().map(|node| get(*node, "/metrics").1);
            metrics.filter(|text| text.contains(&lag)).count() == 1
        });
    }
}

#[test]
fn a_node_without_its_cluster_is_not_ready() {
    let mut cluster = Cluster::start();
    let first = cluster.serve_http()[0];
    eventually("it is ready", || get(first, "/health/ready").0 == 200);
    for other in &NODES[1..] {
        cluster.node(*other).kill();
    }
    eventually(
        "it says why it isn't ready",
        || matches!(get(first, "/health/ready"), (503, reason) if reason.contains("reach a majority")),
    );
    assert_eq!(get(first, "/health/live").0, 200);
}

/// The sum of a metric without labels over the nodes that run.
fn sum(nodes: &[SocketAddr], name: &str) -> i64 {
    let value = |node: &SocketAddr| {
        let text = get(*node, "/metrics").1;
        let mut values = text
            .lines()
            .filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        values
            .next()
            .map_or(0, |value| value.parse::<i64>().unwrap())
    };
    nodes.iter().map(value).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_of_strimzis_alerts_show_a_lost_replica_and_an_unclean_election() {
    const UNDER_MINIMUM: &str = "kafka_server_replicamanager_underminisrpartitioncount";
    const UNCLEAN: &str = "kafka_controller_controllerstats_uncleanleaderelections_total";
    let mut cluster = Cluster::start();
    let nodes = cluster.serve_http();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2]).await;
    let (admin, topic) = (client.admin(), Resource::Topic("orders".into()));
    let set = async |name: &str, value: &str| {
        let change = (name.into(), AlterConfigOp::Set, Some(value.into()));
        admin.alter_configs(&topic, &[change]).await.unwrap();
    };
    set("min.insync.replicas", "2").await;
    assert_eq!((sum(&nodes, UNDER_MINIMUM), sum(&nodes, UNCLEAN)), (0, 0));
    let leader = cluster.controller(&client).await.0;
    assert_eq!(
        sum(&nodes, "kafka_server_raftmetrics_current_leader"),
        3 * i64::from(leader)
    );

    cluster.node(NODES[1]).kill();
    let running = [nodes[0], nodes[2]];
    eventually("the partition is under its minimum", || {
        sum(&running, UNDER_MINIMUM) == 1
    });
    assert_eq!(
        sum(
            &nodes[..1],
            "kafka_controller_kafkacontroller_fencedbrokercount"
        ),
        1
    );
    eventually("the leader counts it", || {
        sum(&running, "kafka_server_replicamanager_isrshrinks_total") > 0
    });

    // With a minimum of one, the second replica may lack records.
    set("min.insync.replicas", "1").await;
    set("unclean.leader.election.enable", "true").await;
    let record = [ProducerRecord::to("orders")];
    client
        .appender("orders", 0)
        .append(Offset(0), &record)
        .await
        .unwrap();
    cluster.node(NODES[0]).kill();
    cluster.node(NODES[1]).restart();
    eventually("the election is counted once", || {
        sum(&nodes[1..], UNCLEAN) == 1
    });
}
