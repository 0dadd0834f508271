//! The list of all actions of the operator, and the actions on nodes and backups. Each action leaves all nodes running.

use std::fs;

use klamm::model::Timestamp;
use klamm_harness::damage::{Backup, files_below};
use klamm_harness::rng::Rng;

use super::checks::{check_at_rest, check_cluster, check_copy};
use super::model::{Promise, unique_number};
use super::recovery::CIRCUMSTANCES;
use super::site::{HAS_POINTS, Site};
use super::workload::Workload;
use super::{damage, mistakes, pace};
use crate::bucket::{KEY_FILE, URL};
use crate::poll;

pub const ALLOWED: &str = "KLAMM_DISASTER_ACTIONS";

type Action = fn(&mut Site, &Workload, &mut Rng);

pub const ACTIONS: [(&str, Action); 17] = [
    ("back-up", |site, _, _| site.back_up()),
    ("audit", |site, _, _| damage::audit(site)),
    ("erase", erase),
    ("rest", rest),
    ("restart", restart),
    ("outage", outage),
    ("add-partition", add_partition),
    ("copy-topic", copy_topic),
    ("copy-disks", copy_disks),
    ("forget-bucket", forget_bucket),
    ("delete-original", delete_original),
    ("delete-topic", mistakes::delete_topic),
    ("delete-records", mistakes::delete_records),
    ("mistype-retention", mistakes::mistype_retention),
    ("damage-object", damage::damage_object),
    ("damage-local-object", damage::damage_local_object),
    ("delete-metadata", damage::delete_metadata),
];

/// Whether the environment allows an action, or a circumstance of a disaster.
pub fn is_allowed(name: &str) -> bool {
    let Ok(allowed) = std::env::var(ALLOWED) else {
        return true;
    };
    let known = [
        &ACTIONS.map(|(name, _)| name)[..],
        &CIRCUMSTANCES,
        &["none"],
    ]
    .concat();
    let are_known = allowed.split(',').all(|word| known.contains(&word));
    assert!(are_known, "{ALLOWED} may have only {known:?}");
    allowed.split(',').any(|word| word == name)
}

fn erase(site: &mut Site, _: &Workload, _: &mut Rng) {
    let began = Timestamp::now();
    if *HAS_POINTS {
        poll(|| site.try_back_up("backup erase --execute"), bool::clone);
        let oldest = site.points(&site.life).first().map(|point| point.time);
        assert!(oldest >= Some(began), "the oldest point is {oldest:?}");
    }
}

/// Only a cluster without writers can say that a disaster would lose nothing.
fn rest(site: &mut Site, workload: &Workload, rng: &mut Rng) {
    let pause = workload.pause();
    check_at_rest(site, &pause);
    pace(rng);
    damage::audit(site);
}

fn restart(site: &mut Site, _: &Workload, rng: &mut Rng) {
    let mut nodes = site.brokers.ids();
    if !rng.one_in(4) {
        nodes = Vec::from_iter(rng.pick(&nodes));
    }
    println!("nodes {nodes:?}");
    for node in &nodes {
        match rng.one_in(4) {
            true => site.brokers.node(node.0).stop(),
            false => site.brokers.node(node.0).kill(),
        }
    }
    pace(rng);
    if nodes.len() < site.brokers.ids().len() && rng.one_in(2) {
        site.try_back_up("backup now");
    }
    site.brokers.restart(&nodes);
    await_health(site);
}

#[track_caller]
fn await_health(site: &Site) {
    let status = || site.brokers.try_run("cluster status --check");
    poll(status, |output| output.code == 0);
}

fn outage(site: &mut Site, _: &Workload, rng: &mut Rng) {
    site.bucket.while_down(|| {
        pace(rng);
        pace(rng);
        let has_succeeded = rng.one_in(4) && site.try_back_up("backup now");
        assert!(!has_succeeded, "the backup has succeeded without a bucket");
    });
}

fn add_partition(site: &mut Site, _: &Workload, _: &mut Rng) {
    let count = site.with_client("counting partitions", async |client| {
        Ok((client.admin().describe_topic("accounts").await?.partitions).len())
    });
    site.run(&format!("topic alter accounts -p {}", count + 1));
}

/// Restores a topic that is in use under another name.
fn copy_topic(site: &mut Site, _: &Workload, rng: &mut Rng) {
    let topic = rng.pick(&["accounts", "savings", "jobs"]).unwrap();
    let until = rng.pick(&["", "--until 2999-01-01T00:00:00Z"]).unwrap();
    let copy = format!("copy-{}", unique_number());
    let promise = Promise::all_before(Timestamp::now());
    site.run(&format!("topic restore {topic} --as {copy} {until}"));
    check_copy(site, topic, &copy, &promise);
    site.run(&format!("topic delete {copy}"));
}

/// Starts a copy of a single node's disk while the node is down, and shortens retention in the copy.
fn copy_disks(site: &mut Site, _: &Workload, rng: &mut Rng) {
    if site.brokers.ids().len() > 1 {
        return;
    }
    let mut copy = site.bucket.start_with_backups(1, &[]);
    copy.kill_all();
    copy.node(1).wipe();
    site.brokers.kill_all();
    let disk = Backup::of(site.brokers.node(1).data_dir()).restore_elsewhere();
    fs::rename(disk.path(), copy.node(1).data_dir()).unwrap();
    let folder = site.folder(&site.life.cluster);
    let objects = files_below(&folder);

    copy.node(1).restart();
    let shorten = "topic alter savings -c retention.ms=1000 -c local.retention.ms=1000";
    poll(|| copy.try_run(shorten), |output| output.code == 0);
    copy.try_run("backup now --stall-timeout 2s");
    pace(rng);
    let status = copy.try_run("backup status");
    copy.kill_all();
    let is_unchanged = files_below(&folder) == objects;
    assert!(is_unchanged, "the copy has changed the original's objects");
    status.expect(crate::PROBLEMS, "copy");
    site.brokers.node(1).restart();
    await_health(site);
}

/// Restarts a node without `[remote]`. The others must serve the tiered records.
fn forget_bucket(site: &mut Site, _: &Workload, rng: &mut Rng) {
    let savings = site.with_client("counting replicas", async |client| {
        Ok(client.admin().describe_topic("savings").await?)
    });
    let replicas = &savings.partitions[0].replicas;
    let Some(id) = rng.pick(replicas).filter(|_| replicas.len() > 1) else {
        return;
    };
    let node = site.brokers.node(id.0);
    node.unset(URL);
    node.unset(KEY_FILE);
    node.kill_and_restart();
    let status = || site.brokers.try_run("cluster status --check");
    poll(status, |output| output.text.contains("no-bucket"));
    check_cluster(site, &Promise::all_before(Timestamp::now()));
    site.try_back_up("backup now");
    let node = site.brokers.node(id.0);
    node.configure(&[(URL, &site.bucket.url), (KEY_FILE, &site.bucket.key_file)]);
    node.kill_and_restart();
    await_health(site);
}

/// Deletes the folder from which the cluster was restored, as soon as the manual allows that.
fn delete_original(site: &mut Site, _: &Workload, _: &mut Rng) {
    if let Some(original) = site.life.original.take() {
        site.back_up();
        let status = || site.try_run("backup status");
        poll(status, |output| !output.text.contains("still needs"));
        fs::remove_dir_all(site.folder(&original)).unwrap();
        damage::audit(site);
    }
}
