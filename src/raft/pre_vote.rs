//! Pre-vote: a voter starts an election only if a majority has no leader.
//!
//! async-raft lacks it and begins a new term whenever it misses heartbeats. A voter that hung or
//! was cut off would then depose a healthy leader on its return. So this voter asks the others
//! before its new term is saved or sent (section 9.6 of the Raft dissertation). Once a majority,
//! itself included, has no leader, it also waits until they accept candidates: async-raft rejects
//! all of them for a while after the last heartbeat.
//!
//! async-raft can't withdraw a term. So after a lost pre-vote the voter stops it, and starts it
//! again in the term on disk.

use std::collections::HashSet;
use std::future::pending;
use std::sync::Mutex;

use async_raft::NodeId;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::network::{Exclusion, PeerClient};
use super::rpc::{Lead, Reply, Request};
use super::{Leadership, RaftSettings};
use klamm_model::{Backoff, lock};

/// A voter reports no leader after this many missed heartbeats. With a higher number, it would
/// still report one when the first voter's election timeout expires.
const HEARTBEATS_MISSED: u32 = 2;
/// async-raft registers a heartbeat a little later than this crate does.
const MARGIN: Duration = Duration::from_millis(10);

/// The result of a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PreVoteOutcome {
    Won,
    Lost,
}

type RequestSender = mpsc::Sender<oneshot::Sender<PreVoteOutcome>>;

/// Lets async-raft's storage request a pre-vote before it saves a candidate's term.
#[derive(Debug, Default)]
pub(super) struct PreVoteRequests {
    /// `None` until this voter takes part in the quorum.
    sender: Mutex<Option<RequestSender>>,
}

impl PreVoteRequests {
    /// Requests from now on go to this receiver.
    pub fn subscribe(&self) -> mpsc::Receiver<oneshot::Sender<PreVoteOutcome>> {
        let (sender, requests) = mpsc::channel(1);
        *lock(&self.sender) = Some(sender);
        requests
    }

    pub async fn request(&self) -> PreVoteOutcome {
        let sender = lock(&self.sender).clone();
        let Some(sender) = sender else {
            return PreVoteOutcome::Won;
        };
        let (answer, answered) = oneshot::channel();
        // There is no answer while async-raft is being stopped.
        match sender.send(answer).await {
            Ok(()) => answered.await.unwrap_or(PreVoteOutcome::Lost),
            Err(_) => PreVoteOutcome::Lost,
        }
    }
}

/// When this voter last received a message from a leader.
#[derive(Debug)]
pub(super) struct LeaderContact {
    last_contact: watch::Sender<LastContact>,
    heartbeat: Duration,
    election_timeout_min: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
struct LastContact {
    leader: Option<Instant>,
    /// Includes the empty heartbeat with which async-raft is started.
    any: Option<Instant>,
}

impl LeaderContact {
    pub fn new(settings: &RaftSettings) -> LeaderContact {
        LeaderContact {
            last_contact: watch::Sender::new(LastContact::default()),
            heartbeat: settings.heartbeat,
            election_timeout_min: settings.election_timeout_min,
        }
    }

    /// Records a message from the leader of the current term.
    pub fn leader(&self) {
        let now = Some(Instant::now());
        self.last_contact.send_replace(LastContact {
            leader: now,
            any: now,
        });
    }

    /// Records the empty heartbeat that started async-raft.
    pub fn start(&self) {
        (self.last_contact).send_modify(|last_contact| last_contact.any = Some(Instant::now()));
    }

    /// Records that the leader has exited, and that async-raft accepts candidates.
    pub fn forget(&self) {
        self.last_contact.send_replace(LastContact::default());
    }

    /// Whether a leader has sent its heartbeats. It may be silent for `slack` longer than usual.
    fn is_recent(&self, slack: Duration) -> bool {
        let last_message = self.last_contact.borrow().leader;
        last_message.is_some_and(|at| at.elapsed() < self.heartbeat * HEARTBEATS_MISSED + slack)
    }

    /// The answer to a voter that wants to start an election.
    pub fn status(&self, leadership: Leadership, slack: Duration) -> Lead {
        let any = self.last_contact.borrow().any;
        let leads = matches!(leadership, Leadership::Leader { .. });
        let refuses_for = any.filter(|_| !leads).map_or(Duration::ZERO, |at| {
            (self.election_timeout_min + MARGIN).saturating_sub(at.elapsed())
        });
        Lead {
            is_led: leads || self.is_recent(slack),
            refuses_for_ms: u64::try_from(refuses_for.as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// Returns on the next message from a leader.
    pub async fn next_leader_message(&self) {
        let mut last_contact = self.last_contact.subscribe();
        let before = last_contact.borrow().leader;
        // Can't fail: the sender is in `self`.
        let _ = last_contact
            .wait_for(|last_contact| last_contact.leader > before)
            .await;
    }
}

/// Runs this voter's pre-votes.
pub(super) struct PreVote<'a> {
    pub client: &'a PeerClient,
    pub others: &'a HashSet<NodeId>,
    pub leader_contact: &'a LeaderContact,
    /// Receives the report of a node that has committed more than this one, and doesn't count it as a voter.
    pub exclusions: &'a watch::Sender<Option<Exclusion>>,
}

impl PreVote<'_> {
    /// Returns after a lost pre-vote, which stops async-raft.
    pub async fn run(&self, mut requests: mpsc::Receiver<oneshot::Sender<PreVoteOutcome>>) {
        while let Some(answer) = requests.recv().await {
            let outcome = self.decide().await;
            // async-raft may have been stopped.
            let _ = answer.send(outcome);
            if outcome == PreVoteOutcome::Lost {
                return;
            }
        }
        pending().await
    }

    async fn decide(&self) -> PreVoteOutcome {
        // While async-raft writes to a slow disk, its election timeout keeps running and the leader's messages wait in
        // its queue. So the timeout alone doesn't show that the leader is gone.
        let patience = &self.client.storage.patience;
        if patience.is_voting() || self.leader_contact.is_recent(Duration::ZERO) {
            return PreVoteOutcome::Lost;
        }
        let won = async {
            let reply_timeout = self.leader_contact.heartbeat * HEARTBEATS_MISSED;
            let Ok(refuse_for) = timeout(reply_timeout, self.await_majority()).await else {
                return PreVoteOutcome::Lost;
            };
            if !self.may_stand() {
                return PreVoteOutcome::Lost;
            }
            sleep(refuse_for).await;
            PreVoteOutcome::Won
        };
        tokio::select! {
            outcome = won => outcome,
            () = self.leader_contact.next_leader_message() => PreVoteOutcome::Lost,
        }
    }

    /// False while this voter may lack entries that it has acknowledged, or hands over its leadership.
    pub fn may_stand(&self) -> bool {
        let (log, patience) = (self.client.storage.log(), &self.client.storage.patience);
        log.progress().may_vote_for(log.last()) && !patience.is_handing_over()
    }

    /// Waits until a majority, this voter included, has no leader. Returns how long some of them
    /// will still reject candidates.
    pub async fn await_majority(&self) -> Duration {
        let needed = self.others.len().div_ceil(2);
        let await_leaderless = self
            .others
            .iter()
            .map(|voter| self.await_leaderless(*voter));
        let first: FuturesUnordered<_> = await_leaderless.collect();
        let refuse_for = first.take(needed).collect::<Vec<Duration>>().await;
        refuse_for.into_iter().max().unwrap_or_default()
    }

    /// Waits until another voter reports no leader. Returns how long it will still reject
    /// candidates.
    async fn await_leaderless(&self, voter: NodeId) -> Duration {
        // The voters learn of a leader's exit at almost the same time.
        let mut pause = Duration::from_millis(2);
        let backoff = Backoff::new(pause, self.leader_contact.heartbeat / 3);
        loop {
            let requests = self.client.call(voter, Request::Greet);
            if let Ok(Ok(Reply::Greeted(greeted))) =
                timeout(self.leader_contact.heartbeat, requests).await
            {
                let is_news = |committed: &u64| *committed > self.client.storage.state().applied();
                if let Some(committed) = greeted.excluded_at.filter(is_news) {
                    self.exclusions.send_replace(Some(Exclusion {
                        by: voter,
                        committed,
                    }));
                    return pending().await;
                }
                match greeted.lead {
                    // An earlier build, which doesn't report a leader: don't wait for it.
                    None => return Duration::ZERO,
                    Some(lead) if !lead.is_led => {
                        return Duration::from_millis(lead.refuses_for_ms);
                    }
                    Some(_) => {}
                }
            }
            sleep(pause).await;
            pause = backoff.after(pause);
        }
    }
}
