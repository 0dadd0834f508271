//! Replaces a leader whose process has exited, without waiting for an election timeout (ADR 0049).
//!
//! async-raft can't be told to start an election, and refuses all candidates for a while after a heartbeat. So each remaining
//! voter restarts it, and they campaign in the order of their ids. The winner restarts it once more, with a very short
//! timeout, to repeat that election. This needs neither the disk nor the network, since all votes are known.
//! If any step fails, the usual timeouts apply.
//!
//! A candidate whose votes arrive after async-raft's timeout repeats its election in the same way.

use std::future::{pending, ready};

use async_raft::raft::VoteRequest;
use async_raft::{NodeId, State};
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::time::{Duration, sleep};

use super::ballots::Candidacy;
use super::handle::Core;
use super::network::Network;
use super::pre_vote::PreVote;
use super::rpc::broker_id;
use super::{Leadership, RaftTransport};
use klamm_model::BrokerId;

/// An election that this voter has won, and that async-raft has to repeat.
#[derive(Clone, Copy, Debug)]
pub(super) struct Victory {
    pub term: u64,
}

impl Victory {
    /// async-raft waits this long before it stands, and has as long to count the votes.
    pub fn timeout(heartbeat: Duration) -> Duration {
        heartbeat / 10
    }

    /// Returns when async-raft neither stands nor leads in this term, and so needs its usual timeout again.
    pub async fn end(self, core: &Core) {
        let mut metrics = core.metrics();
        let end =
            metrics.wait_for(|now| now.current_term != self.term || now.state == State::Follower);
        // An error means that async-raft has stopped.
        let _ = end.await;
    }
}

/// This voter's attempt to succeed a leader.
pub(super) struct Campaign<'a> {
    pub core: &'a Core,
    pub network: &'a Network,
    pub pre_vote: &'a PreVote<'a>,
}

impl Campaign<'_> {
    /// How long this voter waits for those with lower ids to succeed this leader.
    pub fn delay_after(&self, former_leader: BrokerId) -> Duration {
        let is_ahead =
            |it: &&NodeId| **it < self.network.client.id && broker_id(**it) != Some(former_leader);
        let ahead = self.pre_vote.others.iter().filter(is_ahead).count();
        self.network.heartbeat / 2 * ahead as u32
    }

    /// Returns only if it wins. Otherwise a vote or a heartbeat has started async-raft's own timeout.
    pub async fn run(&self, delay: Duration) -> Victory {
        let heartbeat = self.network.heartbeat;
        while self.core.metrics().borrow().current_leader.is_none() {
            tokio::select! {
                victory = self.stand(delay) => match victory {
                    Some(victory) => return victory,
                    None => break,
                },
                // async-raft may never get it, if its sender gives up.
                () = self.pre_vote.leader_contact.next_leader_message() => sleep(heartbeat).await,
            }
        }
        pending().await
    }

    /// Collects the remaining votes of an election that async-raft has given up. Returns only if they win it.
    pub async fn resume(&self) -> Victory {
        match self.network.ballots.undecided() {
            Some(candidacy) if self.is_elected(candidacy).await => Victory {
                term: candidacy.term,
            },
            _ => pending().await,
        }
    }

    async fn stand(&self, delay: Duration) -> Option<Victory> {
        let (id, log) = (self.network.client.id, self.network.storage.log());
        let former_term = log.hard_state().current_term;
        sleep(delay).await;
        sleep(self.pre_vote.await_majority().await).await;
        while !self.pre_vote.may_stand() {
            sleep(self.network.heartbeat / 3).await;
        }
        // This is refused, but only after any vote that is being saved.
        self.core.vote(VoteRequest::new(0, id, 0, 0)).await.ok()?;
        let state = log.hard_state();
        if state.current_term > former_term && state.voted_for.is_some() {
            return None;
        }

        let (term, last) = (state.current_term + 1, log.last());
        let candidacy = Candidacy { term, last };
        let own_vote = self.core.vote(candidacy.request(id));
        let (own_vote, is_elected) = tokio::join!(own_vote, self.is_elected(candidacy));
        (own_vote.ok()?.vote_granted && is_elected).then_some(Victory { term })
    }

    /// Whether enough of the others grant their votes.
    async fn is_elected(&self, candidacy: Candidacy) -> bool {
        let others = self.pre_vote.others;
        let needed = others.len().div_ceil(2);
        let answers = (others.iter()).map(|voter| self.network.ballots.ask(*voter, candidacy));
        let granted = FuturesUnordered::from_iter(answers)
            .filter(|answer| ready(answer.as_ref().is_ok_and(|answer| answer.vote_granted)));
        granted.take(needed).count().await == needed
    }
}

/// Returns the leader when its process has exited.
pub(super) async fn leader_exit(
    mut leadership: watch::Receiver<Leadership>,
    transport: &dyn RaftTransport,
) -> BrokerId {
    loop {
        let current = *leadership.borrow_and_update();
        let exit = async {
            let Leadership::Follower {
                leader: Some(leader),
            } = current
            else {
                return pending().await;
            };
            transport.await_exit(leader).await;
            leader
        };
        tokio::select! {
            leader = exit => return leader,
            Ok(()) = leadership.changed() => {}
        }
    }
}
