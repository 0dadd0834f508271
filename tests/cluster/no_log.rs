//! Logs that can't be opened, though their records are intact.

use std::fs;

use klamm::client::Election;
use klamm::model::BrokerId;
use klamm_harness::Cluster;

use crate::RECORDS_BETWEEN;
use crate::writers::Writers;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_cant_open_its_log_lets_another_one_lead_until_it_can() {
    const PREFERRED: BrokerId = BrokerId(1);
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2, 3]).await;
    cluster.await_in_sync("orders").await;
    // Somebody else leads, and it follows.
    let dir = cluster.node(PREFERRED).logs_of_partition(0).remove(0);
    while cluster.leader(&client, "orders").await == PREFERRED {
        cluster.node(PREFERRED).stop();
        cluster.node(PREFERRED).restart();
        cluster.await_in_sync("orders").await;
    }
    // Opening a log removes `.tmp` files, which fails for a directory.
    let trap = dir.join("trap.tmp");
    fs::create_dir(&trap).unwrap();
    let orders = [("orders".to_owned(), 0)];
    let admin = client.admin();
    let elected = admin.elect_leaders(Election::Preferred, Some(&orders));
    elected.await.unwrap();

    let writers = Writers::start(&cluster, "orders", 1).await;
    writers.await_more(RECORDS_BETWEEN).await;
    assert_ne!(cluster.leader(&client, "orders").await, PREFERRED);
    fs::remove_dir(&trap).unwrap();
    cluster.await_in_sync("orders").await;
    writers.stop().await;
    cluster.await_in_sync("orders").await;
    cluster.assert_replicas_equal();
}
