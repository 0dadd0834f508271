//! A transaction whose coordinator is killed.

use std::time::Instant;

use klamm_harness::Cluster;

use super::*;

#[tokio::test]
async fn an_open_transaction_is_committed_by_the_next_coordinator() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_partitions(&client, OUT, 2).await;
    let producer = client.transactional_producer(ProducerConfig::default(), "app");
    write(&producer, "before").await.commit().await.unwrap();
    cluster.await_in_sync("__transaction_state").await;
    let open = write(&producer, "across").await;
    let described = client.admin().describe_transaction("app").await.unwrap();

    cluster.node(described.unwrap().coordinator).kill();
    let killed_at = Instant::now();
    open.commit().await.unwrap();
    println!("committed after {:?}", killed_at.elapsed());
    write(&producer, "after").await.commit().await.unwrap();
    println!("the next one after {:?}", killed_at.elapsed());
    assert_eq!(committed(&client).await, ["before", "across", "after"]);
}
