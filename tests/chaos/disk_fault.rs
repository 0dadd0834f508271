//! One node's disk is damaged, restored or emptied. The cluster has to heal without an operator.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use klamm::model::BrokerId;
use klamm_harness::binary::klamm;
use klamm_harness::damage::{Backup, Damage, files_below};
use klamm_harness::rng::Rng;
use klamm_harness::{Cluster, NODES, Node};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use serde_json::Value;
use tokio::task::block_in_place;
use tokio::time::sleep;

use crate::fault::{DURATION_MAX, Fault, Target, Testbed};
use crate::power_loss;

/// Late in a long run, an empty node copies hundreds of megabytes.
const HEALING_MAX: Duration = Duration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
pub struct DiskFault {
    target: Target,
    kind: Kind,
    moment: Moment,
    /// Chooses the files and the positions in them.
    seed: u64,
}

#[derive(Clone, Debug)]
enum Kind {
    Files(Damage),
    /// The other fault happens between the backup and the restore.
    EarlierFiles(Fault),
    EarlierDisk(Fault),
    EmptyDisk,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    Running,
    AllKilled,
    AllStopped,
}

impl DiskFault {
    pub fn random(rng: &mut Rng) -> DiskFault {
        let moments = [Moment::Running, Moment::AllKilled, Moment::AllStopped];
        DiskFault {
            target: Target::random(rng),
            kind: match rng.below(7) {
                4 => Kind::EarlierFiles(Fault::random_brief(rng)),
                5 => Kind::EarlierDisk(Fault::random_brief(rng)),
                6 => Kind::EmptyDisk,
                number => Kind::Files(Damage::ALL[number]),
            },
            moment: moments[rng.below(moments.len())],
            seed: rng.number(),
        }
    }

    pub async fn inject(&self, testbed: &mut Testbed) {
        let (node, mut rng) = (self.target.find(testbed).await, Rng::new(self.seed));
        let disk = testbed.cluster.node(node).data_dir().to_owned();
        println!("          the bad disk is that of node {node}");
        let backups = self.back_up(testbed, node, &mut rng).await;
        let cluster = &mut testbed.cluster;
        match self.moment {
            Moment::Running => freeze(cluster.node(node)),
            Moment::AllKilled => cluster.kill_all(),
            Moment::AllStopped => cluster.stop(),
        }
        match self.kind {
            Kind::Files(damage) => damage_files(&disk, damage, &mut rng),
            Kind::EarlierFiles(_) | Kind::EarlierDisk(_) => {
                backups.iter().for_each(Backup::restore);
                power_loss::mark_restored(&disk);
            }
            Kind::EmptyDisk => cluster.node(node).wipe(),
        }
        if self.moment == Moment::Running {
            cluster.node(node).resume();
            sleep(rng.duration_below(DURATION_MAX)).await;
            await_healed(cluster, node).await;
            // Many files are only read at the start.
            cluster.node(node).kill_and_restart();
        } else {
            cluster.restart(&NODES);
        }
        await_healed(cluster, node).await;
    }

    /// Copies what will be restored, and lets the cluster move on.
    async fn back_up(&self, testbed: &mut Testbed, node: BrokerId, rng: &mut Rng) -> Vec<Backup> {
        let node = testbed.cluster.node(node);
        let (paths, between) = match &self.kind {
            Kind::EarlierFiles(between) => (choose_files(node.data_dir(), rng), between),
            Kind::EarlierDisk(between) => (vec![node.data_dir().to_owned()], between),
            Kind::Files(_) | Kind::EmptyDisk => return Vec::new(),
        };
        freeze(node);
        let backups = paths.iter().map(|path| Backup::of(path)).collect();
        node.resume();
        between.inject(testbed).await;
        // A cluster whose store fails doesn't count as healthy.
        testbed.heal_store();
        sleep(rng.duration_below(DURATION_MAX)).await;
        backups
    }
}

/// Pauses the node, and waits until none of its threads is in the middle of changing a file.
fn freeze(node: &Node) {
    node.pause();
    let pid = Pid::from_raw(node.id() as i32).unwrap();
    waitid(WaitId::Pid(pid), WaitIdOptions::STOPPED).unwrap();
}

/// One file each of about a third of all kinds: segments, indexes, checkpoints, the journal, the metadata and so on.
fn choose_files(disk: &Path, rng: &mut Rng) -> Vec<PathBuf> {
    let mut kinds = BTreeMap::<String, Vec<PathBuf>>::new();
    for path in files_below(disk) {
        let name = path.strip_prefix(disk).unwrap().to_str().unwrap();
        let kind = match name.split_once('/') {
            Some(("quarantine", _)) => continue,
            Some(("logs", _)) => name.rsplit(['/', '.']).next().unwrap(),
            Some(("metadata", file)) => file.split(['/', '.']).next().unwrap(),
            Some((dir, _)) => dir,
            // A node that has lost both copies of its identity refuses to guess it.
            None if name == "meta.backup" => "meta.properties",
            None => name,
        };
        kinds.entry(kind.to_owned()).or_default().push(path);
    }
    // Segments matter most.
    kinds.retain(|kind, _| kind == "log" || rng.one_in(3));
    let choose = |mut files: Vec<PathBuf>| files.swap_remove(rng.below(files.len()));
    let chosen = Vec::from_iter(kinds.into_values().map(choose));
    for path in &chosen {
        println!("          {}", path.strip_prefix(disk).unwrap().display());
    }
    chosen
}

fn damage_files(disk: &Path, damage: Damage, rng: &mut Rng) {
    for path in choose_files(disk, rng) {
        // Some files end with zeros that were written ahead.
        let bytes = fs::read(&path).unwrap_or_default();
        let at = match bytes.iter().rposition(|byte| *byte != 0) {
            Some(last) => rng.below(last + 1),
            None if damage == Damage::MissingFile && path.exists() => 0,
            None => continue,
        };
        damage.apply(&path, at as u64).unwrap();
    }
}

/// The damaged node may exit. It is then restarted, as systemd would do.
async fn await_healed(cluster: &mut Cluster, damaged: BrokerId) {
    let began = Instant::now();
    while let Err(problem) = block_in_place(|| check_health(cluster)) {
        assert!(began.elapsed() < HEALING_MAX, "it doesn't heal: {problem}");
        if !cluster.node(damaged).is_running() {
            println!("          node {damaged} has exited");
            cluster.node(damaged).restart();
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// All nodes vote, and all replicas are in sync and intact.
fn check_health(cluster: &Cluster) -> Result<(), String> {
    let run = |arguments: &[&str]| {
        let bootstrap = ["--bootstrap", &cluster.bootstrap()];
        let output = klamm().args(arguments).args(bootstrap).output().unwrap();
        match output.status.success() {
            true => Ok(output.stdout),
            false => Err(format!("{output:?}")),
        }
    };
    run(&["cluster", "verify"])?;
    let status = run(&["cluster", "status", "--check", "--output=json"])?;
    let quorum = &serde_json::from_slice::<Value>(&status).unwrap()["quorum"];
    let count = |role: &str| quorum[role].as_array().map_or(0, Vec::len);
    match (count("voters"), count("observers")) == (NODES.len(), 0) {
        true => Ok(()),
        false => Err(quorum.to_string()),
    }
}
