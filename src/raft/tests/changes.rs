//! Adding and removing voters. `chaos` does the same among random faults.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, TIMEOUT, three_voters, voters};
use super::create;
use super::voters::await_quorum;
use crate::{Leadership, ProposeError, Quorum, QuorumReplica, RaftSettings};
use klamm_engine::metadata::voters::{Voter, Voters};
use klamm_engine::metadata::{MetadataCommand, MetadataImage};
use klamm_model::{BrokerId, TopicId};

/// The command that removes this voter, or adds this observer. `None` if the leader doesn't know the copies yet.
pub(super) fn toggle(quorum: &Quorum, id: BrokerId) -> Option<MetadataCommand> {
    let is_voter = quorum.voters.iter().any(|it| it.id == id);
    let added = quorum.observers.iter().find(|it| it.id == id && !is_voter);
    let replicas = quorum.voters.iter().filter(|it| it.id != id).chain(added);
    let voter = |it: &QuorumReplica| {
        let (directory, address) = (it.directory?, None);
        Some((it.id, Voter { directory, address }))
    };
    let voters: Voters = replicas.map(voter).collect::<Option<_>>()?;
    let is_change = !voters.is_empty() && (is_voter || added.is_some());
    is_change.then_some(MetadataCommand::SetVoters {
        voters,
        retired: None,
    })
}

impl Cluster {
    pub(super) async fn add_voter(&self, id: i32) {
        self.set_vote(BrokerId(id), true).await;
    }

    pub(super) async fn remove_voter(&self, id: i32) {
        self.set_vote(BrokerId(id), false).await;
    }

    /// Proposes the change until it is committed.
    async fn set_vote(&self, id: BrokerId, has_vote: bool) {
        let changed = async {
            loop {
                let leader = self.node(self.leader().await);
                let Some(quorum) = leader.quorum() else {
                    continue;
                };
                if quorum.voters.iter().any(|it| it.id == id) == has_vote {
                    return;
                }
                match toggle(&quorum, id) {
                    Some(command) => drop(leader.propose(vec![command]).await),
                    None => sleep(Duration::from_millis(10)).await,
                }
            }
        };
        timeout(TIMEOUT, changed)
            .await
            .expect("the voters should have changed by now");
    }
}

fn voter_ids(image: &MetadataImage) -> Vec<i32> {
    image.voters().unwrap().keys().map(|id| id.0).collect()
}

pub(super) fn has_topic(image: &MetadataImage, number: u128) -> bool {
    image
        .topic(TopicId(uuid::Uuid::from_u128(number + 1)))
        .is_some()
}

async fn started(settings: RaftSettings, observers: &[i32], seed: u64) -> Cluster {
    let cluster = Cluster::with_observers(settings, observers, seed);
    cluster.converge().await;
    await_observers(&cluster, observers.len()).await;
    cluster
}

/// Waits until the leader has heard from `count` observers. An observer can catch up from another node before that.
async fn await_observers(cluster: &Cluster, count: usize) -> Quorum {
    let leader = cluster.node(cluster.leader().await);
    let knows_all = |quorum: &Quorum| quorum.observers.len() == count;
    await_quorum(&leader, "the leader knows the observers", knows_all).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_voter_becomes_three_and_then_commits_nothing_alone() {
    let cluster = started(voters(1), &[2, 3], 61).await;
    cluster.add_voter(2).await;
    cluster.add_voter(3).await;
    assert_eq!(voter_ids(&*cluster.converge().await), [1, 2, 3]);
    let leader = cluster.leader().await;
    cluster.cut_off(leader);
    let alone = cluster.node(leader).propose(vec![create(1)]).await;
    assert_eq!(alone, Err(ProposeError::Unknown));
    cluster.write(vec![create(2)]).await;
    let image = cluster.converge().await;
    assert!(!has_topic(&image, 1) && has_topic(&image, 2));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_founders_are_replaced_and_continue_as_observers_through_restarts() {
    let settings = RaftSettings {
        // The voters soon exist only in snapshots.
        snapshot_every_bytes: 1,
        ..three_voters()
    };
    let cluster = started(settings, &[4, 5], 62).await;
    cluster.add_voter(4).await;
    cluster.add_voter(5).await;
    for founder in 1..=3 {
        cluster.remove_voter(founder).await;
    }
    cluster.converge().await;
    for id in cluster.nodes() {
        cluster.kill(*id).await;
    }
    for id in [4, 5] {
        cluster.start(BrokerId(id)).await;
    }
    cluster.write(vec![create(1)]).await;
    assert_eq!(voter_ids(&*cluster.converge().await), [4, 5]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_hands_over_before_it_is_removed_and_the_last_voter_leads_alone() {
    let cluster = started(three_voters(), &[], 63).await;
    for _ in 0..2 {
        let leader = cluster.leader().await;
        cluster.remove_voter(leader.0).await;
        assert_ne!(cluster.leader().await, leader);
        cluster.converge().await;
    }
    let last = cluster.leader().await;
    cluster.cut_off(last);
    cluster.node(last).propose(vec![create(1)]).await.unwrap();
    assert_eq!(voter_ids(&*cluster.converge().await), [last.0]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_reached_no_other_voter_is_undone() {
    let cluster = started(three_voters(), &[4], 64).await;
    let leader = cluster.leader().await;
    let raft = cluster.node(leader);
    let command = toggle(&raft.quorum().unwrap(), BrokerId(4)).unwrap();
    cluster.cut_off(leader);
    let mut logged = raft.voters();
    let change = tokio::spawn(async move { raft.propose(vec![command]).await });
    timeout(TIMEOUT, logged.wait_for(Option::is_some))
        .await
        .unwrap()
        .unwrap();
    cluster.write(vec![create(1)]).await;
    assert_eq!(cluster.converge().await.voters(), None);
    assert_eq!(*logged.borrow(), None);
    assert_eq!(change.await.unwrap(), Err(ProposeError::Unknown));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_voters_are_never_changed_at_once() {
    let cluster = started(voters(1), &[2, 3], 65).await;
    let raft = cluster.node(BrokerId(1));
    let mut quorum = raft.quorum().unwrap();
    quorum.voters.push(quorum.observers.remove(0));
    let both = toggle(&quorum, BrokerId(3)).unwrap();
    assert_eq!(
        raft.propose(vec![both]).await,
        Err(ProposeError::VotersChanged)
    );
    assert_eq!(cluster.converge().await.voters(), None);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_founder_has_no_vote_until_its_new_copy_is_added() {
    let mut cluster = started(voters(1), &[2, 3], 66).await;
    cluster.add_voter(2).await;
    cluster.add_voter(3).await;
    cluster.converge().await;
    let [founder, second, third] = [1, 2, 3].map(BrokerId);
    cluster.kill(founder).await;
    cluster.wipe(founder);
    // Its config still calls it the only voter.
    cluster.settings.seeds = vec![second, third];
    cluster.start(founder).await;
    cluster.converge().await;
    cluster.kill(third).await;
    cluster.await_following(second, None).await;
    let mut leadership = cluster.node(second).leadership();
    let leads = leadership.wait_for(|now| matches!(now, Leadership::Leader { .. }));
    assert!(
        timeout(Duration::from_secs(3), leads).await.is_err(),
        "the new copy has voted"
    );
    cluster.start(third).await;
    cluster.remove_voter(1).await;
    cluster.add_voter(1).await;
    cluster.kill(third).await;
    cluster.write(vec![create(1)]).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_nodes_that_are_configured_as_founders_join_the_existing_cluster() {
    let mut cluster = Cluster::with_observers(voters(1), &[2, 3], 67);
    cluster.start(BrokerId(1)).await;
    let before: Arc<MetadataImage> = cluster.write(vec![create(1)]).await;
    cluster.settings = three_voters();
    let after = cluster.converge().await;
    assert!(has_topic(&after, 1) && after.voters() == before.voters());
    await_observers(&cluster, 2).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_disagree_on_the_founders_form_only_one_cluster() {
    let mut cluster = Cluster::new(three_voters(), 68);
    for id in [2, 3] {
        cluster.start(BrokerId(id)).await;
    }
    // It answers their greetings while it waits for its seeds, one of which doesn't exist.
    cluster.settings = RaftSettings {
        seeds: [2, 3, 4].map(BrokerId).into(),
        ..voters(1)
    };
    cluster.start(BrokerId(1)).await;
    cluster.converge().await;
    assert_eq!(await_observers(&cluster, 2).await.voters.len(), 1);
    cluster.stop().await;
}
