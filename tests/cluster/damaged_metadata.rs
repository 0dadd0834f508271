//! Damage to a node's copy of the metadata.

use std::fs;
use std::path::Path;

use klamm::model::BrokerId;
use klamm_harness::damage::Backup;
use klamm_harness::{Cluster, NODES, eventually};
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::command_line::succeeds;
use crate::growth::{await_voters, json_of};

pub const FIRST: BrokerId = BrokerId(1);

/// One node that has become three voters, with a record in the topic `orders` on each.
pub fn grown(settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::start_single(settings);
    cluster.join();
    cluster.join();
    with_orders(cluster)
}

pub fn with_orders(cluster: Cluster) -> Cluster {
    let cluster = cluster.when_active();
    await_voters(&cluster, &[1, 2, 3]);
    succeeds(
        &cluster,
        &["topic", "create", "orders", "--replication-factor", "3"],
    );
    write_an_order(&cluster);
    cluster
}

pub fn write_an_order(cluster: &Cluster) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, "an order\n").unwrap();
    succeeds(
        cluster,
        &["produce", "orders", file.path().to_str().unwrap()],
    );
}

pub fn assert_has_the_order(cluster: &Cluster) {
    let read = succeeds(cluster, &["consume", "orders", "--max", "1"]);
    assert!(read.contains("an order"), "{read}");
}

/// Waits until there are three voters that have all metadata, and all replicas are in sync.
pub fn await_healed(cluster: &Cluster) {
    eventually("three voters are caught up", || {
        let status = json_of(cluster, &["cluster", "status"]);
        let count = |list: &Value| list.as_array().map_or(0, Vec::len);
        let voters = status["quorum"]["voters"].as_array().into_iter().flatten();
        voters.filter(|it| it["lag"] == 0).count() == 3
            && count(&status["quorum"]["observers"]) == 0
    });
    await_voters(cluster, &[1, 2, 3]);
}

/// The first node and one other are a majority.
pub fn assert_first_node_votes(cluster: &mut Cluster) {
    eventually("it is registered and active", || {
        json_of(cluster, &["cluster", "status"])["brokers"][0]["fenced"] == false
    });
    await_healed(cluster);
    cluster.node(BrokerId(2)).kill();
    succeeds(
        cluster,
        &["topic", "create", "last", "--replication-factor", "1"],
    );
    assert_has_the_order(cluster);
}

fn cut_in_half(file: &Path) {
    let bytes = fs::read(file).unwrap();
    let used = bytes.iter().rposition(|it| *it != 0).unwrap();
    fs::write(file, &bytes[..used / 2]).unwrap();
}

#[test]
fn a_voter_with_damaged_metadata_and_identity_heals_without_an_operator() {
    // The first node of a grown cluster has no other nodes in its config.
    for start in [|| with_orders(Cluster::start()), || grown(&[])] {
        let mut cluster = start();
        cluster.kill_all();
        let disk = cluster.node(FIRST).data_dir().to_owned();
        for name in ["metadata/db", "meta.properties", "registration"] {
            cut_in_half(&disk.join(name));
        }
        cluster.restart(&NODES);
        assert_first_node_votes(&mut cluster);
        assert!(disk.join("quarantine/metadata.0/db").exists());
    }
}

#[test]
fn a_voter_whose_disk_was_restored_notices_it_and_gets_its_vote_back() {
    let mut cluster = with_orders(Cluster::start());
    cluster.node(FIRST).stop();
    let backup = Backup::of(cluster.node(FIRST).data_dir());
    cluster.node(FIRST).restart();
    await_healed(&cluster);
    succeeds(&cluster, &["topic", "create", "later"]);
    cluster.kill_all();
    backup.restore();
    cluster.restart(&NODES);
    cluster.node(FIRST).wait_for_log("was rolled back");
    assert_first_node_votes(&mut cluster);
    assert!(succeeds(&cluster, &["topic", "list"]).contains("later"));
}

#[test]
fn a_node_that_was_restored_to_the_time_when_it_was_alone_stops_and_then_rejoins() {
    let mut cluster = Cluster::start_single(&[]);
    succeeds(&cluster, &["topic", "list"]);
    cluster.node(FIRST).stop();
    let backup = Backup::of(cluster.node(FIRST).data_dir());
    cluster.node(FIRST).restart();
    cluster.join();
    cluster.join();
    let mut cluster = with_orders(cluster);
    let first = cluster.node(FIRST);
    first.kill();
    backup.restore();
    first.launch();
    first.wait_for_log("in which it is the only voter");
    assert!(!first.wait().success());
    // It may have had no time to save its peers.
    let _ = fs::remove_file(first.data_dir().join("peers"));
    first.restart();
    assert_first_node_votes(&mut cluster);
}

#[test]
fn a_single_node_starts_with_earlier_metadata_only_if_the_operator_accepts_that() {
    let mut cluster = Cluster::start_single(&[]);
    succeeds(&cluster, &["topic", "create", "early"]);
    let disk = cluster.node(FIRST).data_dir().to_owned();
    let backup = Backup::of(&disk.join("metadata"));
    succeeds(&cluster, &["topic", "create", "late"]);
    let node = cluster.node(FIRST);
    node.kill();
    backup.restore();
    node.launch();
    assert!(
        node.wait_for_log("it is an earlier copy")
            .contains("metadata-mark")
    );
    assert!(!node.wait().success());
    fs::remove_file(disk.join("metadata-mark")).unwrap();
    node.restart();
    assert!(succeeds(&cluster, &["topic", "list"]).contains("early"));
}
