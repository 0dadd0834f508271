//! A replica that has lost records must not win.

use std::fs;
use std::path::Path;

use klamm::client::{Client, Election, ProducerConfig, ProducerRecord};
use klamm::model::BrokerId;
use klamm_harness::damage::{Backup, Damage, files_below};
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, NODES, eventually};

use crate::command_line::{fails, succeeds};

const FIRST: BrokerId = NODES[0];
const SEGMENT: &str = "00000000000000000000.log";
/// After a checkpoint a node notices by itself that its log is short.
const NO_CHECKPOINTS: (&str, &str) = ("KLAMM__LOG__CHECKPOINT_INTERVAL_MS", "600000");

/// Node 1 leads the topic `orders`, and is preferred in elections.
async fn start(settings: &[(&str, &str)]) -> (Cluster, Client) {
    let cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), settings);
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[1, 2, 3]).await;
    write(&client, 0..20).await;
    (cluster, client)
}

async fn write(client: &Client, numbers: std::ops::Range<i64>) {
    let producer = client.producer(ProducerConfig::default());
    for value in numbers.map(|number| number.to_string()) {
        let record = ProducerRecord::to("orders").value(value.as_bytes());
        producer.send(record).await.unwrap().await.unwrap();
    }
}

async fn assert_heals(cluster: &mut Cluster, client: &Client, records: i64) {
    write(client, records..records + 1).await;
    cluster.await_in_sync("orders").await;
    let expected = Vec::from_iter((0..=records).map(|n| (n, n.to_string().into_bytes())));
    assert_eq!(cluster.read_all(client, "orders").await, expected);
    cluster.stop();
    cluster.assert_replicas_equal();
}

fn back_up_log(cluster: &mut Cluster, node: BrokerId) -> Backup {
    Backup::of(&cluster.node(node).logs_of_partition(0)[0])
}

fn await_sleep(cluster: &mut Cluster) {
    for node in NODES {
        let wire = Wire::connect(cluster.node(node).address.parse().unwrap());
        wire.unwrap().await_sleeping("orders", 1);
    }
}

fn await_warning(cluster: &Cluster, text: &str) {
    eventually(text, || {
        cluster.nodes().iter().any(|it| it.log().contains(text))
    });
}

async fn survives_after_a_crash(damage: impl FnOnce(&Path)) {
    let (mut cluster, client) = start(&[]).await;
    cluster.kill_all();
    damage(&cluster.node(FIRST).logs_of_partition(0)[0].join(SEGMENT));
    cluster.restart(&NODES);
    assert_heals(&mut cluster, &client, 20).await;
}

#[tokio::test]
async fn a_flipped_bit_erases_nothing() {
    survives_after_a_crash(|segment| Damage::FlippedBit.apply(segment, 340).unwrap()).await;
}

#[tokio::test]
async fn a_lost_tail_erases_nothing() {
    survives_after_a_crash(|segment| Damage::LostTail.apply(segment, 340).unwrap()).await;
}

#[tokio::test]
async fn one_whole_log_wins_against_two_earlier_copies() {
    let (mut cluster, client) = start(&[]).await;
    let backups = [NODES[0], NODES[1]].map(|node| back_up_log(&mut cluster, node));
    write(&client, 20..40).await;
    cluster.kill_all();
    backups.iter().for_each(Backup::restore);
    cluster.restart(&NODES);
    assert_heals(&mut cluster, &client, 40).await;
}

#[tokio::test]
async fn a_disk_that_is_restored_from_a_snapshot_erases_nothing() {
    let (mut cluster, client) = start(&[]).await;
    let snapshot = Backup::of(cluster.node(FIRST).data_dir());
    write(&client, 20..40).await;
    cluster.kill_all();
    snapshot.restore();
    cluster.restart(&NODES);
    assert_heals(&mut cluster, &client, 40).await;
}

#[tokio::test]
async fn a_partition_waits_for_its_second_in_sync_replica_and_says_so() {
    let (mut cluster, client) = start(&[]).await;
    let backup = back_up_log(&mut cluster, FIRST);
    cluster.node(NODES[1]).stop();
    write(&client, 20..40).await;
    cluster.kill_all();
    backup.restore();
    cluster.restart(&NODES[..2]);
    await_warning(
        &cluster,
        "orders-0 has no leader. It is waiting to compare the logs of these brokers: 3.",
    );
    assert_eq!(cluster.leader_of(&client, "orders", 0).await, None);
    cluster.restart(&NODES[2..]);
    assert_heals(&mut cluster, &client, 40).await;
}

/// Nodes 1 and 2 serve the first 20 records, and node 3, which is down, knows that 40 are committed.
async fn with_the_good_replica_away() -> (Cluster, Client) {
    let (mut cluster, client) = start(&[("KLAMM__LOG__SLEEP_AFTER_MS", "50")]).await;
    await_sleep(&mut cluster);
    let backups = [NODES[0], NODES[1]].map(|node| back_up_log(&mut cluster, node));
    write(&client, 20..40).await;
    await_sleep(&mut cluster);
    cluster.kill_all();
    for (node, backup) in NODES.into_iter().zip(backups) {
        backup.restore();
        fs::remove_file(cluster.node(node).data_dir().join("replica-table")).unwrap();
    }
    cluster.restart(&NODES[..2]);
    cluster.leader(&client, "orders").await;
    assert_eq!(cluster.read_all(&client, "orders").await.len(), 20);
    (cluster, client)
}

fn return_good_replica(cluster: &mut Cluster) {
    cluster.restart(&NODES[2..]);
    cluster
        .node(NODES[2])
        .wait_for_log("lacks committed records below offset 40");
    await_warning(cluster, "broker 3 ends at offset 40");
}

async fn return_and_elect_uncleanly(cluster: &mut Cluster, client: &Client) {
    return_good_replica(cluster);
    let orders = [("orders".to_owned(), 0)];
    let elected = client
        .admin()
        .elect_leaders(Election::Unclean, Some(&orders))
        .await;
    elected.unwrap().remove(0).result.unwrap();
}

#[tokio::test]
async fn a_returning_replica_keeps_what_its_leader_lacks_and_wins_the_unclean_election() {
    let (mut cluster, client) = with_the_good_replica_away().await;
    return_and_elect_uncleanly(&mut cluster, &client).await;
    assert_heals(&mut cluster, &client, 40).await;
}

#[tokio::test]
async fn the_records_that_an_unclean_election_gives_up_are_in_the_quarantine() {
    let (mut cluster, client) = with_the_good_replica_away().await;
    write(&client, 20..25).await;
    return_and_elect_uncleanly(&mut cluster, &client).await;
    assert_heals(&mut cluster, &client, 25).await;
    let cuts = NODES.map(|node| cluster.node(node).data_dir().join("quarantine/cuts"));
    assert_eq!(
        cuts.map(|dir| !files_below(&dir).is_empty()),
        [false, false, true]
    );
}

#[tokio::test]
async fn an_operator_sees_what_each_choice_drops_and_names_the_replica() {
    let (mut cluster, client) = with_the_good_replica_away().await;
    write(&client, 20..25).await;
    return_good_replica(&mut cluster);
    let winner = "An unclean election would choose broker 1.";
    eventually(winner, || {
        succeeds(&cluster, &["cluster", "status"]).contains(winner)
    });

    let elect = ["topic", "elect", "orders", "--unclean"];
    let shown = succeeds(&cluster, &[&elect[..], &["--dry-run"]].concat());
    for line in [
        "Broker 1 (the winner) ends at offset 25. Electing it drops offsets 20 to 39 of broker 3 (20 offsets, at least 20 committed).",
        "Broker 3 ends at offset 40. Electing it drops offsets 20 to 24 of broker 1 (5 offsets, at least 5 committed), and offsets 20 to 24 of broker 2",
    ] {
        assert!(shown.contains(line), "{shown}");
    }
    let refused = fails(&cluster, &[&elect[..], &["--replica", "4"]].concat());
    assert!(
        refused.contains("Broker 4 has no running replica"),
        "{refused}"
    );
    fails(
        &cluster,
        &[&elect[..], &["--replica", "4", "--dry-run"]].concat(),
    );
    assert_eq!(cluster.leader_of(&client, "orders", 0).await, None);

    succeeds(&cluster, &[&elect[..], &["--replica", "3"]].concat());
    assert_heals(&mut cluster, &client, 40).await;
}

#[tokio::test]
async fn a_sleeping_leader_whose_directory_is_gone_hands_over() {
    let (mut cluster, client) = start(&[("KLAMM__LOG__SLEEP_AFTER_MS", "50")]).await;
    await_sleep(&mut cluster);
    fs::remove_dir_all(&cluster.node(FIRST).logs_of_partition(0)[0]).unwrap();
    assert_heals(&mut cluster, &client, 20).await;
}

#[tokio::test]
async fn a_single_replica_leads_again_when_its_volume_is_back() {
    let (mut cluster, owner) = (Cluster::start_nodes(4), BrokerId(4));
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[owner.0]).await;
    write(&client, 0..20).await;
    cluster.node(owner).stop();
    let volume = Backup::of(cluster.node(owner).data_dir());
    cluster.node(owner).wipe();
    cluster.node(owner).restart();
    await_warning(&cluster, "orders-0 has no leader. No replica is known");
    cluster.node(owner).stop();
    volume.restore();
    cluster.node(owner).restart();
    cluster.leader(&client, "orders").await;
    assert_eq!(cluster.read_all(&client, "orders").await.len(), 20);
}

#[tokio::test]
async fn a_single_replica_from_before_its_last_restart_is_offline_and_the_status_says_why() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    cluster.create_on(&client, "orders", &[FIRST.0]).await;
    write(&client, 0..20).await;
    cluster.node(FIRST).stop();
    let backup = Backup::of(cluster.node(FIRST).data_dir());
    cluster.node(FIRST).restart();
    write(&client, 20..40).await;
    cluster.node(FIRST).stop();
    backup.restore();
    cluster.node(FIRST).restart();
    let reason =
        "No replica is known to have all committed records. Logs: broker 1 ends at offset 20.";
    eventually(reason, || {
        succeeds(&cluster, &["cluster", "status"]).contains(reason)
    });
    assert!(fails(&cluster, &["cluster", "verify"]).contains("leaderless"));
    succeeds(&cluster, &["topic", "elect", "orders", "--unclean"]);
    cluster.leader(&client, "orders").await;
    assert_eq!(cluster.read_all(&client, "orders").await.len(), 20);
}

/// Node 1 has lost its last records, and node 2 has damage in one of them.
fn start_short_and_damaged(cluster: &mut Cluster) {
    cluster.kill_all();
    for (node, damage, at) in [
        (FIRST, Damage::LostTail, 340),
        (NODES[1], Damage::FlippedBit, 680),
    ] {
        damage
            .apply(
                &cluster.node(node).logs_of_partition(0)[0].join(SEGMENT),
                at,
            )
            .unwrap();
    }
    cluster.restart(&NODES[..2]);
}

#[tokio::test]
async fn a_short_and_a_damaged_log_wait_for_the_third() {
    let (mut cluster, client) = start(&[NO_CHECKPOINTS]).await;
    start_short_and_damaged(&mut cluster);
    await_warning(&cluster, "these brokers: 3.");
    cluster.restart(&NODES[2..]);
    assert_heals(&mut cluster, &client, 20).await;
}

#[tokio::test]
async fn a_short_log_waits_until_a_lagging_replica_has_repaired_the_long_one() {
    let (mut cluster, client) = start(&[NO_CHECKPOINTS]).await;
    cluster.node(NODES[2]).stop();
    write(&client, 20..40).await;
    start_short_and_damaged(&mut cluster);
    await_warning(&cluster, "The log of broker 2 is the longest");
    cluster.restart(&NODES[2..]);
    assert_heals(&mut cluster, &client, 40).await;
}

#[tokio::test]
async fn a_leader_whose_data_directory_is_removed_exits() {
    let (mut cluster, client) = start(&[]).await;
    let leader = cluster.node(FIRST);
    fs::rename(leader.data_dir(), leader.data_dir().with_extension("gone")).unwrap();
    assert!(!leader.wait().success());
    leader.restart();
    assert_heals(&mut cluster, &client, 20).await;
}
