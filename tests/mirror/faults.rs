//! Two mirrors run at once, while they and the brokers on both sides are killed.

use klamm::client::{ProducerConfig, ProducerRecord};
use klamm_harness::{Cluster, NODES};
use tokio::task::spawn_blocking;

use super::*;

#[tokio::test]
async fn nothing_is_lost_or_doubled() {
    const PARTITIONS: i32 = 3;
    let (mut sources, mut targets) = (Cluster::start(), Cluster::start());
    let (source, target) = (sources.client().await, targets.client().await);
    sources.await_all_active(&source).await;
    targets.await_all_active(&target).await;
    create(&source, "orders", PARTITIONS, &[]).await;
    let mirror = Mirror::new(&sources.kafka_bootstrap(), &targets.bootstrap(), "orders");
    let faults = spawn_blocking(move || {
        let copied = || mirror.status()["topics"][0]["partitions"][0]["target_end"].as_i64();
        let await_progress = || {
            let mut first = None;
            eventually("the target grows", || {
                copied().is_some_and(|now| now > *first.get_or_insert(now))
            });
        };
        let mut running = [mirror.run(), mirror.run()];
        for (round, node) in NODES.into_iter().enumerate() {
            for cluster in [&mut sources, &mut targets] {
                await_progress();
                cluster.node(node).kill();
                await_progress();
                cluster.restart(&[node]);
            }
            running[round % 2] = mirror.run();
        }
        (mirror, running, sources, targets)
    });
    let producer = source.producer(ProducerConfig::default());
    let mut deliveries = Vec::new();
    while !faults.is_finished() {
        for partition in 0..PARTITIONS {
            let value = deliveries.len().to_string();
            let record = ProducerRecord::to("orders")
                .partition(partition)
                .value(value.as_bytes());
            deliveries.push(producer.send(record).await.unwrap());
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let (mirror, _running, _sources, _targets) = faults.await.unwrap();
    let count = deliveries.len();
    for delivery in deliveries {
        delivery.await.unwrap();
    }
    mirror.cut_over();
    assert_eq!(assert_same(&source, &target, "orders").await.len(), count);
    let topic = target.admin().describe_topic("orders").await.unwrap();
    assert_eq!(topic.partitions[0].replicas.len(), 3);
}
