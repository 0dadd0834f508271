//! Metrics and health checks that need several nodes.

use klamm::client::ProducerRecord;
use klamm::model::Offset;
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
