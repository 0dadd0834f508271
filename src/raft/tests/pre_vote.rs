//! A voter that was briefly away doesn't depose the leader when it returns, and a lost leader is
//! replaced.

use std::time::Duration;

use super::cluster::{Cluster, three_voters, voters};
use super::{create, lead};
use crate::RaftSettings;
use crate::codec::{decode, encode};
use crate::rpc::{Greeted, Lead};
use klamm_model::BrokerId;

/// Timeouts that hold on a busy machine too.
fn with_long_timeouts(settings: RaftSettings) -> RaftSettings {
    RaftSettings {
        heartbeat: Duration::from_millis(300),
        election_timeout_min: Duration::from_millis(1_500),
        election_timeout_max: Duration::from_millis(2_500),
        ..settings
    }
}

impl Cluster {
    fn term(&self, id: BrokerId) -> u64 {
        self.node(id).storage().log().hard_state().current_term
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_was_cut_off_comes_back_to_the_same_leader_in_the_same_term() {
    for (settings, seed) in [(three_voters(), 71), (voters(5), 72)] {
        let cluster = Cluster::started(with_long_timeouts(settings), seed).await;
        cluster.converge().await;
        let leader = cluster.leader().await;
        let term = lead(&cluster.node(leader)).await;
        let away = *cluster.voters().iter().find(|id| **id != leader).unwrap();
        for number in 1..=2 {
            cluster.cut_off(away);
            cluster.await_following(away, None).await;
            cluster.write(vec![create(number)]).await;
            cluster.converge().await;
            assert_eq!(cluster.term(away), term);
        }
        assert_eq!(cluster.leaders(), [leader]);
        assert_eq!(lead(&cluster.node(leader)).await, term);
        cluster.stop().await;
    }
}

/// This voter has no leader, but another voter has one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_only_the_leader_cannot_reach_does_not_depose_it() {
    let cluster = Cluster::started(with_long_timeouts(three_voters()), 73).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let term = lead(&cluster.node(leader)).await;
    let away = *cluster.voters().iter().find(|id| **id != leader).unwrap();
    cluster.cut(leader, away);
    cluster.cut(away, leader);
    cluster.await_following(away, None).await;
    for number in 1..=3 {
        cluster.write(vec![create(number)]).await;
    }
    assert_eq!(cluster.leaders(), [leader]);
    assert_eq!(cluster.term(away), term);
    // When the leader is gone, the other two elect a new one.
    cluster.kill(leader).await;
    cluster.write(vec![create(4)]).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[test]
fn the_answer_to_a_greeting_is_read_from_earlier_builds() {
    #[derive(serde::Serialize)]
    struct Earlier {
        is_recognised: bool,
        has_entries: bool,
        term: u64,
    }
    let earlier = Earlier {
        is_recognised: true,
        has_entries: true,
        term: 7,
    };
    let read: Greeted = decode("a greeting", &encode(&earlier).unwrap()).unwrap();
    assert_eq!((read.term, read.lead), (7, None));
    let lead = Some(Lead {
        is_led: true,
        refuses_for_ms: 400,
    });
    let read: Greeted = decode("a greeting", &encode(&Greeted { lead, ..read }).unwrap()).unwrap();
    assert_eq!(read.lead, lead);
}
