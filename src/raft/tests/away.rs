//! The log stays bounded while a voter is away, and the voter can return.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tempfile::TempDir;

use super::cluster::{Cluster, three_voters};
use super::create;
use super::voters::{prepare, prepare_in, topic};
use crate::RaftSettings;
use crate::codec::decode;
use crate::log::LogPosition;
use crate::rpc::{Part, Reply};
use crate::state_copy::{CopyKind, CopyServer, StateCopy};
use crate::storage::Storage;
use klamm_engine::metadata::{METADATA_VERSION, MetadataCommand};
use klamm_model::BrokerId;
use klamm_storage::meta::MetaStore;

const SNAPSHOT_EVERY_BYTES: u64 = 10_000;
/// Commands in each entry of [`Cluster::fill`].
const COMMANDS: usize = 10;

fn settings() -> RaftSettings {
    RaftSettings {
        snapshot_every_bytes: SNAPSHOT_EVERY_BYTES,
        ..three_voters()
    }
}

impl Cluster {
    /// Writes entries of about a kilobyte each, which don't make the image larger.
    pub(super) async fn fill(&self, entries: usize) {
        self.write(vec![create(0)]).await;
        for entry in 0..entries {
            let set = |command: usize| MetadataCommand::SetTopicConfigs {
                id: topic(0),
                set: BTreeMap::from([(
                    "retention.ms".into(),
                    (entry * COMMANDS + command).to_string(),
                )]),
                removed: Default::default(),
            };
            self.write((0..COMMANDS).map(set).collect()).await;
        }
    }

    /// The log reaches back to the snapshot before the last one, and the next snapshot is due.
    pub(super) fn assert_bounded(&self, id: BrokerId) {
        let storage = self.node(id).storage();
        let (entries, bytes) = (storage.log().len(), storage.log().bytes());
        assert!(
            bytes < 4 * SNAPSHOT_EVERY_BYTES && entries < 100,
            "the log of {id} has {entries} entries, {bytes} bytes"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_stays_bounded_while_a_voter_is_away_and_the_voter_returns_with_a_copy() {
    let cluster = Cluster::started(settings(), 51).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let away = *cluster.voters().iter().find(|id| **id != leader).unwrap();
    let end = cluster.node(away).storage().log().last().index;
    cluster.kill(away).await;
    for _ in 0..3 {
        cluster.fill(150).await;
        for id in cluster.running() {
            cluster.assert_bounded(id);
        }
    }
    cluster.start(away).await;
    cluster.converge().await;
    assert!(cluster.net.state_requests.load(Ordering::Relaxed) > 0);
    let beginning = cluster.node(away).storage().log().cut_position().index;
    assert!(
        beginning > end,
        "it begins at {beginning}, and ended at {end}"
    );
    // The other two need it now, and it needs the whole log to be elected.
    cluster.kill(leader).await;
    cluster.write(vec![create(1)]).await;
    let third = cluster.running().into_iter().find(|id| *id != away);
    cluster.start(leader).await;
    cluster.converge().await;
    cluster.kill(third.unwrap()).await;
    cluster.write(vec![create(2)]).await;
    // The copied state is on its disk.
    for id in cluster.running() {
        cluster.kill(id).await;
    }
    let image = cluster.converge().await;
    assert!([1, 2].iter().all(|n| image.topic(topic(*n)).is_some()));
    for id in cluster.voters() {
        cluster.assert_bounded(*id);
    }
    cluster.stop().await;
}

/// A leader can't commit anything before the other voter, which lacks everything, has the state.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_returning_voter_forms_a_majority_with_another_one() {
    let cluster = Cluster::started(settings(), 52).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let away = *cluster.voters().iter().find(|id| **id != leader).unwrap();
    cluster.kill(away).await;
    cluster.fill(150).await;
    cluster.write(vec![create(1)]).await;
    for id in cluster.running() {
        cluster.kill(id).await;
    }
    cluster.start(leader).await;
    cluster.start(away).await;
    let image = cluster.write(vec![create(2)]).await;
    assert!(image.topic(topic(1)).is_some());
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uncommitted_entries_are_removed_when_the_state_is_copied() {
    let cluster = Cluster::new(settings(), 53);
    prepare(&cluster, BrokerId(1), &[(1, 10), (3, 15)], 3).await;
    for id in [2, 3] {
        prepare(&cluster, BrokerId(id), &[(1, 10), (4, 20)], 4).await;
        cluster.start(BrokerId(id)).await;
    }
    cluster.fill(150).await;
    let image = cluster.write(vec![create(1)]).await;
    assert!(image.topic(topic(4_025)).is_some());
    cluster.start(BrokerId(1)).await;
    let image = cluster.converge().await;
    assert!(image.topic(topic(3_025)).is_none());
    let begins_at = |id| cluster.node(BrokerId(id)).storage().log().cut_position();
    assert!(begins_at(1).index > 25, "{:?}", begins_at(1));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_was_away_briefly_gets_entries() {
    let cluster = Cluster::started(settings(), 54).await;
    cluster.fill(60).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let away = *cluster.voters().iter().find(|id| **id != leader).unwrap();
    let state_requests = || cluster.net.state_requests.load(Ordering::Relaxed);
    let before = state_requests();
    cluster.kill(away).await;
    cluster.fill(3).await;
    cluster.start(away).await;
    cluster.converge().await;
    assert_eq!(state_requests(), before, "it was copied");
    cluster.stop().await;
}

fn storage(dir: &TempDir) -> Storage {
    let store = MetaStore::open(dir.path()).unwrap();
    Storage::open(&store, 1 << 20, METADATA_VERSION).unwrap()
}

#[tokio::test]
async fn a_copy_replaces_everything_in_memory_and_on_disk() {
    let [leaders, own] = [(); 2].map(|()| TempDir::new().unwrap());
    prepare_in(leaders.path(), &[(1, 10), (4, 10)], 4).await;
    prepare_in(own.path(), &[(1, 10), (3, 30)], 5).await;
    let leaders = storage(&leaders);
    leaders.apply_up_to(20).unwrap();
    let copies = CopyServer::new(Arc::new(leaders));
    let part = Part {
        offset: 0,
        of: None,
    };
    let Reply::Copied { chunk, .. } = copies.part(part, CopyKind::Latest).await.unwrap() else {
        panic!("there is one");
    };
    let copy: StateCopy = decode("a copy", &chunk).unwrap();
    let (position, image) = (copy.position, copy.image.clone());
    assert_eq!(position, LogPosition { index: 20, term: 4 });

    let storage_of_own = storage(&own);
    storage_of_own.apply_up_to(10).unwrap();
    assert!(storage_of_own.lacks(position));
    let at = |index, term| LogPosition { index, term };
    assert!(!storage_of_own.lacks(at(30, 3)), "it has that");
    assert!(!storage_of_own.lacks(at(9, 4)), "it has applied that");
    let hard_state = storage_of_own.log().hard_state();
    let installed = storage_of_own.install(copy, hard_state.clone()).await;
    installed.unwrap();
    drop(storage_of_own);
    let found = storage(&own);
    assert_eq!(*found.state().images().borrow().clone(), image);
    assert_eq!(
        (found.log().last(), found.log().log_start()),
        (position, position)
    );
    assert_eq!(found.log().hard_state(), hard_state);
    assert_eq!(found.log().cut_position(), at(19, 4));
}
