//! A running cluster turns on TLS between its nodes.

use klamm_harness::history::{Copies, check};
use klamm_harness::{Cluster, NODES};

use super::{RECORDS_BETWEEN, Writers};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_go_from_off_to_required_one_node_at_a_time_while_clients_write() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 1).await;
    for mode in ["optional", "required"] {
        for id in NODES {
            let node = cluster.node(id);
            node.stop();
            node.configure(&[
                ("KLAMM__LISTENERS__PEER__TLS", mode),
                ("RUST_LOG", "warn,klamm_actors::peer::link=info"),
            ]);
            // The other two are a majority only if they are linked.
            writers.await_more(RECORDS_BETWEEN).await;
            cluster.node(id).restart();
            cluster.await_in_sync("orders").await;
        }
    }
    writers.await_more(RECORDS_BETWEEN).await;
    for id in NODES {
        let log = cluster.node(id).log();
        let links = Vec::from_iter(log.lines().filter(|line| line.contains(" is up: ")));
        let is_encrypted = |line: &&str| line.ends_with(", TLS");
        assert!(links.len() >= 4 && links.iter().all(is_encrypted), "{log}");
    }
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
    cluster.assert_replicas_equal();
}
