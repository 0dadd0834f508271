//! Observers: nodes without a vote.

use std::assert_matches;

use tokio::time::{Duration, sleep, timeout};

use super::cluster::{Cluster, TIMEOUT, three_voters, voters};
use super::create;
use super::voters::topic;
use crate::{Leadership, ProposeError, RaftSettings};
use klamm_model::BrokerId;

const FOURTH: BrokerId = BrokerId(4);

/// Waits until the node knows this leader.
async fn await_leader(cluster: &Cluster, node: BrokerId, leader: Option<BrokerId>) {
    let mut leadership = cluster.node(node).leadership();
    let follows = Leadership::Follower { leader };
    let known = leadership.wait_for(|now| *now == follows);
    let known = timeout(TIMEOUT, known).await.map(|known| *known.unwrap());
    known.unwrap_or_else(|_| panic!("{node} doesn't know that {leader:?} leads"));
}

/// Waits until the node has the topic.
async fn await_topic(cluster: &Cluster, node: BrokerId, number: u128) {
    let mut images = cluster.node(node).image();
    let there = images.wait_for(|image| image.topic(topic(number)).is_some());
    let there = timeout(TIMEOUT, there).await.map(|_| ());
    there.unwrap_or_else(|_| panic!("{node} doesn't know topic {number}"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_continues_with_another_voter() {
    let cluster = Cluster::with_observers(three_voters(), &[4, 5], 41);
    cluster.start_all().await;
    for number in 0..50 {
        cluster.write(vec![create(number)]).await;
    }
    cluster.converge().await;
    let leader = cluster.leader().await;
    await_leader(&cluster, FOURTH, Some(leader)).await;
    let refused = cluster.node(FOURTH).propose(vec![create(99)]).await;
    let leader_of = |id| ProposeError::NotLeader { leader: Some(id) };
    assert_eq!(refused, Err(leader_of(leader)));
    assert_eq!(cluster.node(FOURTH).quorum(), None);

    cluster.kill(leader).await;
    cluster.write(vec![create(100)]).await;
    await_topic(&cluster, FOURTH, 100).await;
    await_leader(&cluster, FOURTH, Some(cluster.leader().await)).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_neither_counts_nor_delays_the_voters() {
    let cluster = Cluster::with_observers(three_voters(), &[4], 42);
    cluster.start_all().await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let mut others = cluster.voters().iter().filter(|id| **id != leader);
    let (first, second) = (*others.next().unwrap(), *others.next().unwrap());
    cluster.kill(FOURTH).await;
    cluster.write(vec![create(1)]).await;
    cluster.start(FOURTH).await;
    await_topic(&cluster, FOURTH, 1).await;
    // One voter and one observer are no majority.
    cluster.kill(first).await;
    cluster.kill(second).await;
    let written = timeout(Duration::from_secs(3), cluster.write(vec![create(2)])).await;
    assert!(written.is_err(), "it was acknowledged by one voter");
    cluster.start(first).await;
    cluster.write(vec![create(3)]).await;
    await_topic(&cluster, FOURTH, 3).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_reports_how_far_an_observer_is() {
    let cluster = Cluster::with_observers(three_voters(), &[4], 43);
    cluster.start_all().await;
    cluster.converge().await;
    let raft = cluster.node(cluster.leader().await);
    let reported = async {
        loop {
            let quorum = raft.quorum().expect("it leads");
            let caught_up = quorum.observers.first().cloned().filter(|observer| {
                observer.log_end == Some(quorum.high_watermark)
                    && observer.caught_up_ms_ago.is_some()
            });
            match caught_up {
                Some(observer) => return (observer, quorum),
                None => sleep(Duration::from_millis(5)).await,
            }
        }
    };
    let (observer, quorum) = timeout(TIMEOUT, reported).await.expect("it is told");
    assert_eq!((observer.id, quorum.observers.len()), (FOURTH, 1));
    assert!(observer.directory.is_some() && observer.heard_ms_ago.is_some());
    assert!(quorum.voters.iter().all(|voter| voter.id != FOURTH));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_that_reaches_only_one_voter_follows_that_one() {
    let cluster = Cluster::with_observers(three_voters(), &[4], 44);
    cluster.start_all().await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let follower = cluster.voters().iter().find(|id| **id != leader);
    let follower = *follower.unwrap();
    let others = cluster.voters().iter().filter(|id| **id != follower);
    let others: Vec<BrokerId> = others.copied().collect();
    let cut_between = |one: BrokerId, other: BrokerId| {
        cluster.cut(one, other);
        cluster.cut(other, one);
    };
    others.iter().for_each(|other| cut_between(FOURTH, *other));
    cluster.write(vec![create(1)]).await;
    await_topic(&cluster, FOURTH, 1).await;
    await_leader(&cluster, FOURTH, Some(leader)).await;
    // A voter that knows no leader is left for one that does.
    others
        .iter()
        .for_each(|other| cut_between(follower, *other));
    await_leader(&cluster, FOURTH, None).await;
    others.iter().for_each(|other| cluster.mend(FOURTH, *other));
    cluster.write(vec![create(2)]).await;
    await_topic(&cluster, FOURTH, 2).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observers_metadata_is_on_its_disk() {
    let cluster = Cluster::with_observers(three_voters(), &[4], 45);
    cluster.start_all().await;
    cluster.write(vec![create(1)]).await;
    let image = cluster.converge().await;
    for id in cluster.running() {
        cluster.kill(id).await;
    }
    cluster.start(FOURTH).await;
    assert_eq!(*cluster.node(FOURTH).image().borrow(), image);
    // An observer that has lost its disk is still accepted.
    cluster.kill(FOURTH).await;
    cluster.wipe(FOURTH);
    let image = cluster.converge().await;
    assert!(image.topic(topic(1)).is_some());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_copies_the_state_if_entries_were_removed_while_it_was_away() {
    let settings = RaftSettings {
        snapshot_every_bytes: 10_000,
        ..three_voters()
    };
    let cluster = Cluster::with_observers(settings, &[4], 46);
    cluster.start_all().await;
    cluster.converge().await;
    let end = cluster.node(FOURTH).storage().log().last().index;
    cluster.kill(FOURTH).await;
    cluster.fill(500).await;
    cluster.start(FOURTH).await;
    cluster.converge().await;
    let beginning = cluster.node(FOURTH).storage().log().cut_position().index;
    assert!(beginning > end, "{beginning} isn't above {end}");
    // It continues with entries, and with what is on its disk.
    cluster.fill(100).await;
    let image = cluster.converge().await;
    cluster.assert_bounded(FOURTH);
    for id in cluster.running() {
        cluster.kill(id).await;
    }
    cluster.start(FOURTH).await;
    assert_eq!(*cluster.node(FOURTH).image().borrow(), image);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_follows_a_single_voter() {
    let settings = RaftSettings {
        snapshot_every_bytes: 10_000,
        ..voters(1)
    };
    let cluster = Cluster::with_observers(settings, &[2, 3], 47);
    cluster.start_all().await;
    cluster.fill(100).await;
    cluster.converge().await;
    cluster.kill(BrokerId(1)).await;
    cluster.start(BrokerId(1)).await;
    cluster.fill(10).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_gives_founders_no_vote() {
    let cluster = Cluster::with_observers(three_voters(), &[4], 48);
    cluster.start_all().await;
    cluster.converge().await;
    let envelope = crate::rpc::Envelope {
        from: 1,
        directory: klamm_model::DirectoryId::random(),
        message: crate::rpc::Request::Vote(async_raft::raft::VoteRequest::new(9, 1, 9, 9)),
        to: None,
        writes: Default::default(),
    };
    let asked = crate::RaftRpc(crate::codec::encode(&envelope).unwrap().into());
    let answer = cluster.node(FOURTH).handle(BrokerId(1), asked).await;
    assert_matches!(answer, Err(crate::RaftError::NoVote));
    cluster.stop().await;
}
