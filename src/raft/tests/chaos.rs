//! Random faults, while all nodes are written to: nodes are killed, cut off or all restarted at
//! once, and messages are delayed, lost and repeated. There are three voters, or five in each fifth
//! round, and one observer. In each third round the log is so short that a node that was away
//! copies the state. A second test has five nodes, which are made voters and observers at random
//! during the faults. In a third, the disk of one voter is also damaged and rolled back.
//!
//! `KLAMM_ROUNDS=50 cargo test -p klamm-raft chaos` runs more rounds. `KLAMM_SEED=17` repeats the
//! faults of a round, but not their exact timing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::changes::toggle;
use super::cluster::{Cluster, NetworkFaults, SharedRandom, voters};
use super::damage::damage;
use super::{copy, create};
use crate::{ProposeError, Raft, RaftSettings};
use klamm_engine::metadata::{MetadataCommand, MetadataImage};
use klamm_model::{BrokerId, Incarnation, TopicId};

const WRITERS: i32 = 6;
const ROUND: Duration = Duration::from_secs(8);
/// After this time the outcome of a write counts as unknown.
const WRITE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Each writer keeps registering a broker of its own, with ids from here on.
const BROKERS_FROM: i32 = 100;
const OBSERVER: i32 = 9;

pub(super) fn number_of(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_faults_lose_no_acknowledged_write_and_all_nodes_agree() {
    for seed in seeds() {
        let founders = if seed.is_multiple_of(5) { 5 } else { 3 };
        let cluster = Cluster::with_observers(settings(founders, seed), &[OBSERVER], seed);
        let written = round(Arc::new(cluster), seed, None).await;
        println!("KLAMM_SEED={seed}: {written}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_do_changes_of_the_voters_during_the_faults() {
    for seed in seeds() {
        let founders = if seed.is_multiple_of(2) { 3 } else { 1 };
        let settings = RaftSettings {
            seeds: (1..=5).map(BrokerId).collect(),
            ..settings(founders, seed)
        };
        let observers = Vec::from_iter(founders + 1..=5);
        let cluster = Arc::new(Cluster::with_observers(settings, &observers, seed));
        let changes = Arc::new(AtomicU64::new(0));
        let changer = tokio::spawn(change_voters(cluster.clone(), changes.clone(), seed));
        let written = round(cluster, seed, None).await;
        changer.await.unwrap();
        println!("KLAMM_SEED={seed}: {written}, {changes:?} changes of the voters");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_does_a_voter_whose_disk_is_damaged_and_rolled_back() {
    for seed in seeds() {
        let founders = if seed.is_multiple_of(5) { 5 } else { 3 };
        let cluster = Cluster::with_observers(settings(founders, seed), &[OBSERVER], seed);
        let voter = BrokerId(1);
        let earlier = cluster.outdated_copy(voter).await;
        let written = round(Arc::new(cluster), seed, Some(BadDisk { voter, earlier })).await;
        println!("KLAMM_SEED={seed}: {written}");
    }
}

struct BadDisk {
    voter: BrokerId,
    earlier: TempDir,
}

impl BadDisk {
    /// Restarts the voter with damage. Like a broker, it gives up a copy in which it finds some.
    async fn fail(&self, cluster: &Cluster, random: &SharedRandom) {
        // The worst moment: it has entries that a minority lacks, and the other nodes with them are gone.
        cluster.converge().await;
        let (leader, voters) = (cluster.leader().await, cluster.voters());
        let others = voters.iter().filter(|id| **id != self.voter);
        let behind = Vec::from_iter(
            others
                .clone()
                .filter(|id| **id != leader)
                .take(voters.len() / 2),
        );
        behind.iter().for_each(|id| cluster.cut_off(**id));
        sleep(Duration::from_millis(300)).await;
        cluster.kill(self.voter).await;
        for id in others.filter(|id| !behind.contains(id)) {
            cluster.kill(*id).await;
        }
        cluster.heal();
        match random.below(10) {
            0 => cluster.wipe(self.voter),
            1..=3 => drop(damage(
                &cluster.dir(self.voter),
                self.earlier.path(),
                random,
            )),
            _ => cluster.replace_dir(self.voter, copy(self.earlier.path())),
        }
        if let Err(error) = cluster.try_start(self.voter).await {
            assert!(error.is_damage(), "{error}");
            cluster.wipe(self.voter);
            cluster.start(self.voter).await;
        }
        // A leader would lack those entries.
        let _ = timeout(ROUND / 2, cluster.leader()).await;
    }
}

fn seeds() -> std::ops::Range<u64> {
    let first = number_of("KLAMM_SEED").unwrap_or(1);
    first..first + number_of("KLAMM_ROUNDS").unwrap_or(1)
}

fn settings(founders: i32, seed: u64) -> RaftSettings {
    let has_short_logs = seed.is_multiple_of(3);
    RaftSettings {
        snapshot_every_bytes: if has_short_logs { 2_000 } else { 20_000 },
        ..voters(founders)
    }
}

/// For one round, asks nodes that consider themselves the leader to add or remove a random voter, whether or not it runs.
async fn change_voters(cluster: Arc<Cluster>, changes: Arc<AtomicU64>, seed: u64) {
    let (random, end) = (SharedRandom::new(!seed), Instant::now() + ROUND);
    while Instant::now() < end {
        sleep(Duration::from_millis(random.below(100))).await;
        let Some((_, node)) = pick_node(&cluster, &random) else {
            continue;
        };
        let id = BrokerId(1 + random.below(5) as i32);
        if let Some(command) = node.quorum().and_then(|quorum| toggle(&quorum, id)) {
            let proposed = timeout(WRITE_TIMEOUT, node.propose(vec![command])).await;
            let is_logged = !matches!(
                proposed,
                Ok(Err(
                    ProposeError::NotLeader { .. } | ProposeError::VotersChanged
                ))
            );
            changes.fetch_add(is_logged.into(), Ordering::Relaxed);
        }
    }
}

/// The changes that the writers know to be committed.
#[derive(Default)]
struct WriteOutcome {
    topics: Mutex<Vec<u128>>,
    /// The last acknowledged registration of each broker.
    registered: Mutex<BTreeMap<BrokerId, u128>>,
    next: AtomicU64,
    stop: AtomicBool,
}

async fn round(cluster: Arc<Cluster>, seed: u64, bad_disk: Option<BadDisk>) -> String {
    cluster.start_all().await;
    cluster.leader().await;
    let written = Arc::new(WriteOutcome::default());
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let random = SharedRandom::new(seed << 8 | writer as u64);
        writers.spawn(write(cluster.clone(), written.clone(), writer, random));
    }
    let faults = inject_faults(&cluster, &SharedRandom::new(seed), bad_disk).await;
    written.stop.store(true, Ordering::Relaxed);
    cluster.heal();
    while let Some(ended) = writers.join_next().await {
        ended.unwrap();
    }
    let image = cluster.converge().await;
    let topics = written.topics.lock().unwrap().clone();
    for number in &topics {
        let id = TopicId(Uuid::from_u128(number + 1));
        assert!(
            image.topic(id).is_some(),
            "seed {seed}: topic {number} is lost"
        );
    }
    let registered = written.registered.lock().unwrap().clone();
    for (broker, last) in &registered {
        let found = incarnation(&image, *broker);
        assert!(
            found >= Some(*last),
            "seed {seed}: {broker} has registered {last}, and it says {found:?}"
        );
    }
    assert_applied_once(&cluster.oracle.images(), seed);
    cluster.stop().await;
    let topics = topics.len();
    format!(
        "{topics} topics acknowledged, version {}, {faults}",
        image.version()
    )
}

fn incarnation(image: &MetadataImage, broker: BrokerId) -> Option<u128> {
    Some(image.broker(broker)?.incarnation.0.as_u128())
}

/// Each broker's registrations are numbered. One that was applied twice would reappear after a
/// later one.
fn assert_applied_once(images: &[Arc<MetadataImage>], seed: u64) {
    let mut last = BTreeMap::new();
    for image in images {
        for broker in image.brokers() {
            let now = broker.incarnation.0.as_u128();
            let before = last.insert(broker.id, now);
            let version = image.version();
            assert!(
                before <= Some(now),
                "seed {seed}: {} goes from {before:?} back to {now} at version {version}",
                broker.id
            );
        }
    }
}

/// Writes changes in sequence, each sent once to one node.
async fn write(
    cluster: Arc<Cluster>,
    written: Arc<WriteOutcome>,
    writer: i32,
    random: SharedRandom,
) {
    while !written.stop.load(Ordering::Relaxed) {
        let number = u128::from(written.next.fetch_add(1, Ordering::Relaxed) + 1);
        let Some((is_alive, node)) = pick_node(&cluster, &random) else {
            sleep(Duration::from_millis(10)).await;
            continue;
        };
        let broker = BrokerId(BROKERS_FROM + writer);
        let is_topic = random.percent(20);
        let command = if is_topic {
            create(number)
        } else {
            register(broker, number)
        };
        let proposed = timeout(WRITE_TIMEOUT, node.propose(vec![command])).await;
        // A single voter may commit it after the copy of its disk was made.
        if !matches!(proposed, Ok(Ok(_))) || !is_alive.load(Ordering::SeqCst) {
            sleep(Duration::from_millis(5 + random.below(35))).await;
        } else if is_topic {
            written.topics.lock().unwrap().push(number);
        } else {
            written.registered.lock().unwrap().insert(broker, number);
        }
    }
}

/// Usually a node that considers itself the leader, even if there are others. With it comes whether it is alive.
fn pick_node(cluster: &Cluster, random: &SharedRandom) -> Option<(Arc<AtomicBool>, Raft)> {
    let mut nodes = cluster.leaders();
    if nodes.is_empty() || random.percent(5) {
        nodes = cluster.running();
    }
    let picked = nodes.get(random.below(nodes.len().max(1) as u64) as usize)?;
    let running = cluster.net.running_node(*picked)?;
    Some((running.is_alive, running.raft))
}

fn register(id: BrokerId, number: u128) -> MetadataCommand {
    MetadataCommand::RegisterBroker {
        id,
        incarnation: Incarnation(Uuid::from_u128(number)),
        endpoints: Vec::new(),
        rack: None,
        state: Default::default(),
        metadata_version_max: None,
    }
}

/// Injects faults for one round, and returns a summary.
async fn inject_faults(
    cluster: &Cluster,
    random: &SharedRandom,
    bad_disk: Option<BadDisk>,
) -> String {
    let end = Instant::now() + ROUND;
    let (mut kills, mut cuts, mut restarts) = (0, 0, 0);
    let nodes = cluster.nodes().to_vec();
    let any = |random: &SharedRandom| nodes[random.below(nodes.len() as u64) as usize];
    while Instant::now() < end {
        if let Some(disk) = bad_disk.as_ref().filter(|_| random.percent(25)) {
            disk.fail(cluster, random).await;
        }
        match random.below(12) {
            0 | 1 => {
                cluster.kill(any(random)).await;
                kills += 1;
            }
            2 => {
                for leader in cluster.leaders() {
                    cluster.kill(leader).await;
                    // Some voters may learn of it only by their timeouts.
                    cluster
                        .net
                        .report_exit(leader, &nodes[random.below(2) as usize..]);
                    kills += 1;
                }
            }
            3..=5 => cluster.start_all().await,
            6 => {
                cluster.cut_off(any(random));
                cuts += 1;
            }
            7 => {
                for leader in cluster.leaders() {
                    cluster.cut_off(leader);
                    cuts += 1;
                }
            }
            8 => {
                // In one direction only.
                cluster.cut(any(random), any(random));
                cuts += 1;
            }
            9 | 10 => {
                cluster.heal();
                let is_lossy = random.percent(50);
                cluster.set_network_faults(NetworkFaults {
                    slow: if random.percent(40) { 30 } else { 0 },
                    lost: if is_lossy { 10 } else { 0 },
                    repeated: if is_lossy { 10 } else { 0 },
                });
            }
            _ => {
                for id in &nodes {
                    cluster.kill(*id).await;
                }
                cluster.start_all().await;
                restarts += 1;
            }
        }
        sleep(Duration::from_millis(50 + random.below(600))).await;
    }
    format!("{kills} kills, {cuts} cuts, {restarts} restarts of all")
}
