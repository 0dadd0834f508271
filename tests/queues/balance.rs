//! The balancer spares leaders whose records are locked.

use klamm::client::{AcknowledgeType, NewTopic, ProducerConfig, ProducerRecord};
use klamm_harness::{Cluster, EAGER_BALANCER, NODES, WAIT_MAX, eventually_async};

use crate::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_stays_while_a_record_is_locked_and_others_can_move() {
    let small = [
        ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
        ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "1"),
    ];
    let settings = [&EAGER_BALANCER[..], &small].concat();
    let cluster = Cluster::start_with(3, |_, _, address| address.into(), &settings);
    let (client, bootstrap) = (cluster.client().await, cluster.bootstrap());
    cluster.await_all_active(&client).await;
    run(&bootstrap, "cluster balance off").unwrap();

    // Another node than the controller leads everything. The queue is the smallest, so it would move first.
    let (controller, mut replicas) = (cluster.controller(&client).await, NODES.to_vec());
    replicas.sort_by_key(|it| *it == controller);
    let producer = client.producer(ProducerConfig::default());
    for (name, bytes) in [TOPIC, "a", "b", "c", "d", "e"]
        .into_iter()
        .zip((1..).step_by(1000))
    {
        let topic = NewTopic {
            name: name.into(),
            assignments: vec![replicas.clone()],
            ..NewTopic::default()
        };
        client.admin().create_topic(&topic).await.unwrap();
        let value = vec![0; bytes];
        let sent = producer.send(ProducerRecord::to(name).value(&value)).await;
        sent.unwrap().await.unwrap();
    }
    let plan = || run(&bootstrap, "cluster balance --dry-run").unwrap_or_default();
    eventually_async("explicit assignments stay", || {
        plan().contains("are pinned")
    })
    .await;
    assert!(!plan().contains("a-0"));
    run(&bootstrap, "topic reassign release --all").unwrap();
    run(
        &bootstrap,
        "config set --group workers share.auto.offset.reset=earliest",
    )
    .unwrap();

    let mut member = client.queue_consumer(GROUP, &[TOPIC]).await.unwrap();
    let records = member.receive(1, WAIT_MAX).await.unwrap();
    eventually_async("others move", || {
        let plan = plan();
        plan.contains("a-0") && !plan.contains("jobs-0")
    })
    .await;
    member
        .acknowledge(&records, AcknowledgeType::Accept)
        .await
        .unwrap();
    eventually_async("the queue moves", || plan().contains("jobs-0")).await;
}
