//! Copies of the metadata that are damaged or rolled back. `chaos` does the same among other faults.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::time::timeout;

use super::changes::has_topic;
use super::chaos::number_of;
use super::cluster::{Cluster, SharedRandom, TIMEOUT, three_voters};
use super::voters::await_quorum;
use super::wiped::followers;
use super::{copy, create, image, lead, settings, start_with};
use crate::{NoPeers, Quorum, Raft, RaftError, RaftSettings};
use klamm_model::BrokerId;
use klamm_storage::meta::MetaStore;

const BLOCK_BYTES: usize = 4096;

/// Damages a random file of a store, of which `earlier` is an earlier copy. Returns what it did.
pub(super) fn damage(dir: &Path, earlier: &Path, random: &SharedRandom) -> String {
    let paths = fs::read_dir(dir).unwrap().map(|it| it.unwrap().path());
    let mut files = Vec::from_iter(paths.filter(|it| it.is_file()));
    files.sort();
    let file = match random.percent(50) {
        true => dir.join("db"),
        false => files.swap_remove(random.below(files.len() as u64) as usize),
    };
    let (name, mut bytes) = (
        file.file_name().unwrap(),
        fs::read(&file).unwrap_or_default(),
    );
    let used = bytes.iter().rposition(|it| *it != 0).unwrap_or(0);
    let at = random.below(used as u64 + 1) as usize;
    let what = match random.below(7) {
        0 | 1 => {
            bytes
                .iter_mut()
                .skip(at)
                .take(1)
                .for_each(|it| *it ^= 1 << random.below(8));
            "a flipped bit"
        }
        2 | 3 => {
            bytes
                .iter_mut()
                .skip(at - at % BLOCK_BYTES)
                .take(BLOCK_BYTES)
                .for_each(|it| *it = 0);
            "a zeroed block"
        }
        4 => {
            bytes.truncate(at);
            "a lost tail"
        }
        5 => {
            bytes = fs::read(earlier.join(name)).unwrap_or_default();
            "an earlier copy"
        }
        _ => {
            let _ = fs::remove_file(&file);
            return format!("{name:?} is missing");
        }
    };
    fs::write(&file, bytes).unwrap();
    format!("{what} in {name:?} at {at}")
}

/// `KLAMM_ROUNDS` multiplies the number of faults.
#[tokio::test]
async fn damage_to_a_single_voter_is_reported_or_harmless() {
    let settings = RaftSettings {
        snapshot_every_bytes: 20_000,
        ..settings()
    };
    let (dir, mut runs) = (TempDir::new().unwrap(), Vec::new());
    for run in 0..3 {
        let raft = start_with(dir.path(), settings.clone());
        lead(&raft).await;
        for first in (run * 600..).step_by(10).take(60) {
            raft.propose((first..first + 10).map(create).collect())
                .await
                .unwrap();
        }
        raft.shutdown().await;
        runs.push((copy(dir.path()), image(&raft)));
    }
    let mut reported = 0;
    for seed in 0..40 * number_of("KLAMM_ROUNDS").unwrap_or(1) {
        let damaged = copy(dir.path());
        let what = damage(damaged.path(), runs[1].0.path(), &SharedRandom::new(seed));
        println!("{seed}: {what}");
        let store = MetaStore::open(damaged.path()).map_err(RaftError::from);
        match store.and_then(|store| Raft::start(settings.clone(), store, Arc::new(NoPeers))) {
            Ok(raft) => {
                lead(&raft).await;
                assert!(image(&raft) == runs[2].1, "{what} has changed the metadata");
                raft.shutdown().await;
            }
            Err(error) => {
                assert!(error.is_damage(), "{what}: {error}");
                reported += 1;
            }
        }
    }
    assert!(reported > 0);
}

impl Cluster {
    /// A copy of a node's disk, after which all nodes have stored that this one has written more.
    pub(super) async fn outdated_copy(&self, id: BrokerId) -> TempDir {
        self.converge().await;
        let earlier = copy(&self.dir(id));
        // It writes, tells the leader, and the leader tells the others.
        for _ in 0..4 {
            self.converge().await;
        }
        earlier
    }

    /// Waits until the leader counts on this voter.
    async fn await_acknowledgement_of(&self, id: BrokerId) {
        let counts = |quorum: &Quorum| {
            quorum
                .voters
                .iter()
                .any(|it| it.id == id && it.log_end >= Some(quorum.high_watermark))
        };
        await_quorum(&self.node(self.leader().await), "it takes part", counts).await;
    }

    async fn kill_all(&self) {
        for id in self.nodes() {
            self.kill(*id).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_was_rolled_back_elects_no_leader_that_lacks_committed_entries() {
    let cluster = Cluster::started(three_voters(), 81).await;
    let (leader, restored, behind) = followers(&cluster).await;
    let earlier = cluster.outdated_copy(restored).await;
    cluster.kill(behind).await;
    cluster.write(vec![create(7)]).await;
    cluster.kill_all().await;
    cluster.replace_dir(restored, earlier);
    cluster.start(restored).await;
    cluster.start(behind).await;
    let elected = timeout(Duration::from_secs(5), cluster.leader()).await;
    assert!(elected.is_err(), "both lack the entry");
    assert!(has_topic(&*cluster.converge().await, 7));
    cluster.await_acknowledgement_of(restored).await;
    cluster.kill(leader).await;
    cluster.write(vec![create(8)]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_loss_of_a_write_that_nobody_has_stored_a_count_of_is_harmless_if_all_voters_start() {
    let mut cluster = Cluster::started(three_voters(), 82).await;
    cluster.converge().await;
    let (leader, restored, behind) = followers(&cluster).await;
    cluster.kill(behind).await;
    let earlier = copy(&cluster.dir(restored));
    cluster.write(vec![create(7)]).await;
    cluster.kill_all().await;
    cluster.replace_dir(restored, earlier);
    // The others would stand first.
    cluster.settings.election_timeout_min = Duration::from_millis(2_000);
    cluster.settings.election_timeout_max = Duration::from_millis(2_001);
    cluster.start(leader).await;
    cluster.settings = three_voters();
    cluster.start(restored).await;
    cluster.start(behind).await;
    assert!(has_topic(&*cluster.converge().await, 7));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_stops_if_the_others_have_lost_what_it_has_committed() {
    let cluster = Cluster::started(three_voters(), 83).await;
    cluster.converge().await;
    let (whole, first, second) = followers(&cluster).await;
    cluster.kill_all().await;
    let earlier = [first, second].map(|id| (id, copy(&cluster.dir(id))));
    for _ in 0..5 {
        cluster.converge().await;
    }
    cluster.kill_all().await;
    for (id, dir) in earlier {
        cluster.replace_dir(id, dir);
    }
    // Terms and entries beyond those that were lost.
    let lost_term = super::open_storage(&cluster.dir(whole)).log().last().term;
    let mut term = 0;
    while term <= lost_term {
        cluster.kill_all().await;
        cluster.start(first).await;
        cluster.start(second).await;
        term = lead(&cluster.node(cluster.leader().await)).await;
    }
    for number in 0..30 {
        cluster.write(vec![create(number)]).await;
    }
    cluster.start(whole).await;
    let fault = timeout(TIMEOUT, cluster.node(whole).fault()).await.unwrap();
    assert!(fault.contains("differs between node"), "{fault}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_from_different_moments_continue_with_the_latest() {
    let cluster = Cluster::started(three_voters(), 84).await;
    let first = cluster.outdated_copy(BrokerId(1)).await;
    let second = cluster.outdated_copy(BrokerId(2)).await;
    cluster.write(vec![create(7)]).await;
    cluster.converge().await;
    cluster.kill_all().await;
    cluster.replace_dir(BrokerId(1), first);
    cluster.replace_dir(BrokerId(2), second);
    assert!(has_topic(&*cluster.converge().await, 7));
    cluster.stop().await;
}
