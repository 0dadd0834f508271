//! A cluster with the fallbacks that systems other than Linux use.

use klamm_harness::history::{Copies, check};
use klamm_harness::{Cluster, NODES};

use crate::RECORDS_BETWEEN;
use crate::writers::Writers;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_calls_of_linux_records_are_replicated_recovered_and_read() {
    let settings = [
        ("KLAMM_PORTABLE", "1"),
        ("KLAMM__LOG__DIRECT_IO", "always"),
        ("RUST_LOG", "warn,klamm_storage=info"),
    ];
    let mut cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), &settings);
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let leader = cluster.leader(&client, "orders").await;
    cluster
        .node(leader)
        .wait_for_log("so it uses the page cache");
    cluster.node(leader).kill();
    writers.await_more(RECORDS_BETWEEN).await;
    cluster.node(leader).restart();
    cluster.await_in_sync("orders").await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
    cluster.assert_replicas_equal();
}
