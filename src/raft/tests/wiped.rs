//! Voters that have lost their copy of the metadata.

use std::time::Duration;

use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::cluster::{three_voters, Cluster, TIMEOUT};
use super::create;
use crate::directory::{Directory, Role};
use crate::storage::TREE;
use crate::{Leadership, RaftSettings};
use klamm_engine::metadata::MetadataCommand;
use klamm_model::{BrokerId, DirectoryId, TopicId};
use klamm_storage::meta::MetaStore;

fn topic(number: u128) -> TopicId {
    TopicId(uuid::Uuid::from_u128(number + 1))
}

/// The id of the copy on the disk of a stopped voter.
fn copy_of(cluster: &Cluster, id: BrokerId) -> DirectoryId {
    let store = MetaStore::open(&cluster.dir(id)).unwrap();
    let voters = [1, 2, 3].into();
    let directory = Directory::open(store.tree(TREE).unwrap(), &voters, Role::Founder);
    directory.unwrap().id()
}

/// The leader, a follower and the third voter.
async fn followers(cluster: &Cluster) -> (BrokerId, BrokerId, BrokerId) {
    let leader = cluster.leader().await;
    let mut others = cluster.voters().iter().filter(|id| **id != leader);
    let (first, second) = (*others.next().unwrap(), *others.next().unwrap());
    (leader, first, second)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_voter_does_not_help_to_elect_a_leader_that_lacks_acknowledged_entries() {
    let cluster = Cluster::started(three_voters(), 21).await;
    cluster.converge().await;
    let (leader, wiped, behind) = followers(&cluster).await;
    cluster.kill(behind).await;
    // Acknowledged by the leader and the voter that is about to lose its disk.
    cluster.write(vec![create(7)]).await;
    cluster.kill(wiped).await;
    cluster.kill(leader).await;
    cluster.wipe(wiped);
    cluster.start(wiped).await;
    cluster.start(behind).await;
    // Time for several elections.
    sleep(Duration::from_secs(4)).await;
    assert_eq!(cluster.leaders(), [], "they can't know what they lack");
    cluster.start(leader).await;
    let raft = cluster.node(cluster.leader().await);
    raft.barrier().await.unwrap();
    assert!(
        raft.image().borrow().topic(topic(7)).is_some(),
        "it is lost"
    );
    cluster.oracle.check();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_voter_returns_when_it_is_readmitted() {
    let settings = RaftSettings {
        snapshot_every_bytes: 10_000,
        ..three_voters()
    };
    let cluster = Cluster::started(settings, 22).await;
    cluster.converge().await;
    // Enough writes that the start of the log is removed.
    for number in 0..400 {
        cluster.write(vec![create(number)]).await;
    }
    cluster.converge().await;
    let (_, wiped, other) = followers(&cluster).await;
    cluster.kill(wiped).await;
    cluster.wipe(wiped);
    let copy = copy_of(&cluster, wiped);
    cluster.start(wiped).await;
    cluster.write(vec![create(500)]).await;
    let returned = cluster.node(wiped);
    let follows = |now: &Leadership| matches!(now, Leadership::Follower { leader: Some(_) });
    let mut leadership = returned.leadership();
    let joined = timeout(Duration::from_secs(3), leadership.wait_for(follows)).await;
    assert!(joined.is_err(), "nobody has let it in");
    drop(joined);

    let readmit = MetadataCommand::ReadmitVoter {
        voter: wiped,
        directory: copy,
    };
    cluster.write(vec![readmit]).await;
    let joined = timeout(TIMEOUT, leadership.wait_for(follows)).await;
    joined.expect("it is let in").unwrap();
    let image = cluster.converge().await;
    assert!(image.topic(topic(500)).is_some());
    // Now its vote counts: the other two are enough without the third.
    cluster.kill(other).await;
    cluster.write(vec![create(600)]).await;
    // After a restart it still is the same copy.
    cluster.kill(wiped).await;
    cluster.start(wiped).await;
    cluster.write(vec![create(601)]).await;
    let image = cluster.converge().await;
    for number in [0, 399, 500, 600, 601] {
        assert!(image.topic(topic(number)).is_some(), "{number} is lost");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_forms_once_all_voters_have_started() {
    let cluster = Cluster::new(three_voters(), 23);
    cluster.start(BrokerId(1)).await;
    cluster.start(BrokerId(2)).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(cluster.leaders(), [], "the third may know an earlier copy");
    cluster.start(BrokerId(3)).await;
    cluster.write(vec![create(1)]).await;
    cluster.converge().await;
    cluster.stop().await;
}

impl Cluster {
    /// Deletes the disk of a stopped node.
    pub(super) fn wipe(&self, id: BrokerId) {
        self.replace_dir(id, TempDir::new().unwrap());
    }
}
