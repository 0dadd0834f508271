//! Services that are killed by name on all nodes.

use klamm_harness::history::{Copies, check};
use klamm_harness::network::others;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, NODES};

use crate::RECORDS_BETWEEN;
use crate::writers::Writers;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_and_replication_resume_after_every_service_was_killed() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    for id in NODES {
        let mut wire = Wire::connect(cluster.node(id).address.parse().unwrap()).unwrap();
        let services = wire.restartable_services();
        for expected in ["fencing", "link_events", "peer_listener", "registration"] {
            assert!(services.iter().any(|it| it == expected), "{services:?}");
        }
        services.iter().for_each(|name| wire.kill_service(name));
        writers.await_more(RECORDS_BETWEEN).await;
    }
    let controller = cluster.controller(&client).await;
    let (client, victim) = (cluster.client_of(controller).await, others(controller)[0]);
    cluster.node(victim).kill();
    cluster.await_fenced(&client, victim).await;
    writers.await_more(RECORDS_BETWEEN).await;
    // The others must accept its links, and unfence it.
    cluster.node(victim).restart();
    cluster.await_in_sync("orders").await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
}
