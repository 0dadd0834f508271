//! Followers that return without their logs, or after the records that they have were deleted.

use std::time::{Duration, Instant};

use klamm::client::{Client, Commits, ConsumerConfig, GroupConfig, NewTopic, OffsetReset};
use klamm::model::{BrokerId, Offset};
use klamm::protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use klamm_harness::history::{Copies, Outcome, check};
use klamm_harness::{Cluster, WAIT_MAX};

use crate::RECORDS_BETWEEN;
use crate::writers::Writers;

/// Some other node.
fn not(node: BrokerId) -> BrokerId {
    BrokerId(node.0 % 3 + 1)
}

/// Has `node` lead: all others end for a moment, one after the other.
async fn have_lead(cluster: &mut Cluster, client: &Client, node: BrokerId) {
    while cluster.leader(client, "orders").await != node {
        let leader = cluster.leader(client, "orders").await;
        cluster.node(leader).stop();
        cluster.node(leader).restart();
        cluster.await_in_sync("orders").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_lost_its_partitions_is_filled_again_and_nothing_else_is_lost() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let leader = cluster.leader(&client, "orders").await;
    // The leader, which has everything, and then a follower, which is stopped in good order.
    for (round, victim) in [leader, not(leader)].into_iter().enumerate() {
        match round {
            0 => cluster.node(victim).kill(),
            _ => cluster.node(victim).stop(),
        }
        writers.await_more(RECORDS_BETWEEN).await;
        let dirs = cluster.node(victim).logs_of_partition(0);
        assert_eq!(dirs.len(), 1, "{dirs:?}");
        std::fs::remove_dir_all(&dirs[0]).unwrap();
        cluster.node(victim).restart();
        cluster.await_in_sync("orders").await;
        // It counts again: the others are enough only together with it.
        let other = not(victim);
        cluster.node(other).kill();
        writers.await_more(RECORDS_BETWEEN).await;
        cluster.node(other).restart();
        cluster.await_in_sync("orders").await;
    }
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
    cluster.assert_replicas_equal();
}

/// Commits an offset of the topic's only partition in a group's name.
async fn commit(cluster: &Cluster, group: &str, topic: &str) {
    let client = cluster.client().await;
    let mut consumer = client.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    });
    let group = GroupConfig {
        commits: Commits::Explicit,
        ..GroupConfig::from(group)
    };
    consumer.subscribe([topic], group).unwrap();
    let begun = Instant::now();
    while consumer
        .poll(Duration::from_secs(1))
        .await
        .unwrap()
        .is_empty()
    {
        assert!(begun.elapsed() < WAIT_MAX, "nothing is read");
    }
    consumer.commit().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_and_the_first_group_begin_while_a_node_is_away_which_fills_its_replicas_later() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    // One that was there once: all have registered.
    cluster.create(&client, "before").await;
    let victim = BrokerId(3);
    cluster.node(victim).kill();
    let client = cluster.client_of(BrokerId(1)).await;
    cluster.await_fenced(&client, victim).await;
    let orders = NewTopic {
        name: "orders".into(),
        partitions: Some(1),
        ..NewTopic::default()
    };
    client.admin().create_topic(&orders).await.unwrap();
    cluster.create_on_now(&client, "assigned", &[3, 1]).await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;
    commit(&cluster, "first", "orders").await;

    cluster.node(victim).restart();
    for topic in ["orders", "__consumer_offsets"] {
        cluster.await_in_sync(topic).await;
    }
    cluster.await_replicas("assigned", &[3, 1]).await;
    // It counts: the others are enough only together with it.
    cluster.node(BrokerId(2)).kill();
    writers.await_more(RECORDS_BETWEEN).await;
    commit(&cluster, "second", "orders").await;
    cluster.node(BrokerId(2)).restart();
    cluster.await_in_sync("orders").await;
    let sent = writers.stop().await;
    let read = cluster.read_all(&client, "orders").await;
    check(&sent, &read, Copies::One).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_records_were_deleted_in_its_absence_starts_with_an_empty_log_and_can_lead()
 {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let admin = client.admin();
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;
    let victim = not(cluster.leader(&client, "orders").await);
    cluster.node(victim).kill();
    writers.await_more(RECORDS_BETWEEN).await;
    let end = admin
        .list_offset("orders", 0, LATEST_TIMESTAMP)
        .await
        .unwrap();
    let start = end + -20;
    assert_eq!(
        admin.delete_records("orders", 0, start).await.unwrap(),
        start
    );
    cluster.node(victim).restart();
    cluster.await_in_sync("orders").await;
    writers.await_more(RECORDS_BETWEEN).await;
    let sent = writers.stop().await;
    have_lead(&mut cluster, &client, victim).await;
    let from = |records: &[(i64, Vec<u8>)]| records.first().map(|(offset, _)| Offset(*offset));
    let read = cluster.read_all(&client, "orders").await;
    assert_eq!(from(&read), Some(start), "what was deleted is there again");
    let is_deleted = |outcome| matches!(outcome, Outcome::Acknowledged(at) if at < start.0);
    let sent: Vec<_> = sent
        .into_iter()
        .filter(|sent| !is_deleted(sent.outcome))
        .collect();
    check(&sent, &read, Copies::One).unwrap();
    let (short, whole) = (cluster.log(victim), cluster.log(not(victim)));
    assert!(short.len() < whole.len(), "nothing was deleted");
    assert!(whole.ends_with(&short), "the replicas differ");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_records_of_an_idle_partition_stay_deleted_when_its_leader_is_killed() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create(&client, "orders").await;
    let writers = Writers::start(&cluster, "orders", 2).await;
    writers.await_more(RECORDS_BETWEEN).await;
    writers.stop().await;
    cluster.await_in_sync("orders").await;
    let admin = client.admin();
    let deleted = admin.delete_records("orders", 0, Offset::NONE).await;
    let start = deleted.unwrap();
    assert!(start >= Offset(RECORDS_BETWEEN as i64));
    let leader = cluster.leader(&client, "orders").await;
    cluster.node(leader).kill();
    let client = cluster.client_of(not(leader)).await;
    let is_led_by = async |id| cluster.leader_of(&client, "orders", 0).await == id;
    while is_led_by(None).await || is_led_by(Some(leader)).await {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let admin = client.admin();
    let found = admin.list_offset("orders", 0, EARLIEST_TIMESTAMP).await;
    assert_eq!(found.unwrap(), start);
}
