//! Batches that are larger than the largest message between nodes of older builds.

use klamm::client::Resource;
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::{Cluster, WAIT_MAX};
use rdkafka::config::{ClientConfig, FromClientConfig};
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::util::Timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_batch_is_copied_to_all_replicas() {
    const BYTES: usize = 40_000_000;
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "large").await;
    let limit = (BYTES + 1_000).to_string();
    let change = ("max.message.bytes".into(), AlterConfigOp::Set, Some(limit));
    let topic = Resource::Topic("large".into());
    let admin = client.admin();
    admin.alter_configs(&topic, &[change]).await.unwrap();
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", cluster.kafka_bootstrap())
        .set("message.max.bytes", "50000000")
        .set("enable.idempotence", "true")
        .set("acks", "all");
    let producer: FutureProducer = FutureProducer::from_config(&config).unwrap();
    let value: Vec<u8> = (0..BYTES).map(|n| (n % 251) as u8).collect();
    let record = FutureRecord::<(), _>::to("large").payload(&value);
    let sent = producer.send(record, Timeout::After(WAIT_MAX)).await;
    sent.map_err(|(error, _)| error).unwrap();
    cluster.await_in_sync("large").await;
    let read = cluster.read_all(&client, "large").await;
    assert!(read == [(0, value)]);
    cluster.stop();
    cluster.assert_replicas_equal();
}
