//! A leader whose process has ended is replaced without an election timeout.

use std::time::Duration;

use tokio::time::timeout;

use super::cluster::{Cluster, TIMEOUT, voters};
use super::{create, lead};
use klamm_model::BrokerId;

/// Returns the leader, and its followers, whose election timeouts outlast the test.
async fn start(count: i32, seed: u64) -> (Cluster, BrokerId, Vec<BrokerId>) {
    let mut cluster = Cluster::new(voters(count), seed);
    let mut followers = cluster.voters().to_vec();
    let leader = followers.pop().unwrap();
    cluster.settings.election_timeout_max = Duration::from_secs(3);
    cluster.start(leader).await;
    // The steps of a campaign then have enough time on a busy machine.
    cluster.settings.heartbeat = Duration::from_secs(3);
    cluster.settings.election_timeout_max = Duration::from_secs(100_000_000);
    cluster.start_all().await;
    cluster.converge().await;
    for follower in &followers {
        cluster.await_following(*follower, Some(leader)).await;
    }
    (cluster, leader, followers)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_lacks_entries_leaves_the_succession_to_the_next_one_despite_a_lost_vote() {
    let (cluster, leader, followers) = start(3, 81).await;
    cluster.cut(leader, followers[0]);
    cluster.write(vec![create(1)]).await;
    // None of its messages may arrive after the report.
    cluster.cut_off(leader);
    cluster.kill(leader).await;
    cluster.net.lose_next_vote(followers[1], followers[0]);
    cluster.net.report_exit(leader, &followers);
    assert_eq!(cluster.leader().await, followers[1]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_is_wrong_about_the_leaders_end_does_not_depose_it() {
    let (cluster, leader, followers) = start(3, 82).await;
    let term = lead(&cluster.node(leader)).await;

    cluster.cut(leader, followers[0]);

    let mut leadership = cluster.node(followers[0]).leadership();
    leadership.mark_unchanged();
    cluster.net.report_exit(leader, &followers[..1]);
    timeout(TIMEOUT, leadership.changed())
        .await
        .unwrap()
        .unwrap();
    cluster.converge().await;
    assert_eq!(lead(&cluster.node(leader)).await, term);
    cluster.stop().await;
}
