//! Voters that have lost their copy of the metadata.

use std::time::Duration;

use tempfile::TempDir;
use tokio::time::sleep;

use super::cluster::{Cluster, three_voters};
use super::create;
use crate::RaftSettings;
use klamm_model::{BrokerId, TopicId};

fn topic(number: u128) -> TopicId {
    TopicId(uuid::Uuid::from_u128(number + 1))
}

/// The leader, a follower and the third voter.
pub(super) async fn followers(cluster: &Cluster) -> (BrokerId, BrokerId, BrokerId) {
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
async fn a_wiped_voter_observes_until_its_new_copy_replaces_the_lost_one() {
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
    cluster.start(wiped).await;
    cluster.write(vec![create(500)]).await;
    cluster.converge().await;
    cluster.remove_voter(wiped.0).await;
    cluster.add_voter(wiped.0).await;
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
