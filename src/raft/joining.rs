//! How a new copy of the metadata joins the quorum, if the config makes its node a founder.
//!
//! The copy may belong to a new cluster, or replace one that was lost, and the voter can't tell
//! which. A replacement must not pass for a new voter, because the lost copy may have voted and
//! acknowledged entries. So the copy joins only when so many others recognise it that one of them
//! would know of an earlier copy. If the cluster already has entries, it needs an answer from all
//! others, and then copies the leader's state (proof in
//! `docs/internals/adr/0012-voter-identity.md`).
//!
//! The config may also be out of date. If any node reports that the cluster exists and that this
//! copy isn't one of its voters, the node becomes an observer. The active controller then
//! replaces a lost copy by the new one.
//!
//! Meanwhile this voter answers greetings, so that a new cluster can form, and rejects everything
//! else.

use std::collections::HashSet;

use async_raft::NodeId;
use async_raft::storage::HardState;
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant, sleep};

use super::network::PeerClient;
use super::rpc::{Greeted, Lead, Request, other_seeds};
use super::server::{IncomingRpc, admit, answer_greeting, respond};
use super::state_copy::{CopyKind, StateCopy, fetch};
use super::{RaftError, RaftSettings};
use klamm_model::plural;

/// How often an unchanged state is logged again.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The answer to a voter that wants to start an election. This one can't vote, so it must not count
/// towards a majority.
const NO_VOTE_TO_GIVE: Lead = Lead {
    is_led: true,
    refuses_for_ms: 0,
};

/// The decision based on the other voters' responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    /// No voter has entries or knows an earlier copy.
    FormCluster,
    /// The leader's state must be copied. This voter may not vote up to this term.
    Copy { term: u64 },
    /// Too few voters have answered.
    Wait { replies: usize, needed: usize },
    /// A voter knows another copy of this voter's metadata, and its build doesn't replace that by itself.
    UnknownCopy,
    /// The cluster has other voters, or another copy of this one.
    Observe,
    /// No founder has entries, but another node has.
    FoundersLost,
}

/// Decides on the replies of the other founders, and of further seeds.
fn decision_with_seeds(others: usize, replies: &[Greeted], of_seeds: &[Greeted]) -> Decision {
    if replies
        .iter()
        .chain(of_seeds)
        .any(|it| it.excluded_at.is_some())
    {
        return Decision::Observe;
    }
    let of_founders = replies.iter().filter(|it| !it.has_other_founders);
    match decision(others, &Vec::from_iter(of_founders.cloned())) {
        Decision::FormCluster if of_seeds.iter().any(|it| it.has_entries) => Decision::FoundersLost,
        decision => decision,
    }
}

fn decision(others: usize, replies: &[Greeted]) -> Decision {
    if replies
        .iter()
        .any(|it| !it.is_recognised && it.has_entries && it.log.is_some())
    {
        return Decision::Observe;
    }
    if replies.iter().any(|greeted| !greeted.is_recognised) {
        return Decision::UnknownCopy;
    }
    let has_state = replies.iter().any(|greeted| greeted.has_entries);
    // The silent voters must be too few to have formed a majority with an earlier copy.
    let needed = match has_state {
        true => others,
        false => others.min(others / 2 + 1),
    };
    if replies.len() < needed {
        let replies = replies.len();
        return Decision::Wait { replies, needed };
    }
    let term = replies.iter().map(|it| it.term).max().unwrap_or(0);
    match has_state {
        true => Decision::Copy { term },
        false => Decision::FormCluster,
    }
}

pub(super) struct Joining<'a> {
    client: &'a PeerClient,
    /// The other founders.
    others: HashSet<NodeId>,
    /// The seeds that aren't founders.
    seeds: HashSet<NodeId>,
    settings: &'a RaftSettings,
}

impl<'a> Joining<'a> {
    pub fn new(client: &'a PeerClient, settings: &'a RaftSettings) -> Joining<'a> {
        let mut others = client.directory.founders();
        let seeds = other_seeds(settings)
            .filter(|it| !others.contains(it))
            .collect();
        others.remove(&client.id);
        Joining {
            client,
            others,
            seeds,
            settings,
        }
    }

    /// Returns when this copy may take part.
    pub async fn run(&self, incoming: &mut mpsc::Receiver<IncomingRpc>) -> Result<(), RaftError> {
        if !self.client.directory.is_joining() {
            return Ok(());
        }
        tokio::select! {
            joined = self.join() => joined,
            () = self.answer(incoming) => Err(RaftError::Stopped),
        }
    }

    async fn join(&self) -> Result<(), RaftError> {
        let mut last_logged: Option<(Decision, Instant)> = None;
        let (directory, began) = (&self.client.directory, Instant::now());
        loop {
            let (replies, of_seeds) =
                tokio::join!(self.greet(&self.others), self.greet(&self.seeds));
            let mut decision = decision_with_seeds(self.others.len(), &replies, &of_seeds);
            // Seeds may be started later, but those that run must get the time to connect.
            let (replies, needed) = (of_seeds.len(), self.seeds.len());
            let is_early = began.elapsed() < 2 * self.settings.election_timeout_max;
            if decision == Decision::FormCluster && replies < needed && is_early {
                decision = Decision::Wait { replies, needed };
            }
            let is_news = last_logged
                .is_none_or(|(what, when)| what != decision || when.elapsed() >= LOG_INTERVAL);
            if is_news {
                self.log_decision(decision);
                last_logged = Some((decision, Instant::now()));
            }
            match decision {
                Decision::FormCluster => return directory.join(),
                Decision::Copy { term } => {
                    if let Some(copy) = self.copy().await? {
                        self.install(copy, term).await?;
                        return directory.join();
                    }
                }
                Decision::Observe => return directory.observe(),
                Decision::Wait { .. } | Decision::UnknownCopy | Decision::FoundersLost => {}
            }
            sleep(self.settings.heartbeat).await;
        }
    }

    fn log_decision(&self, decision: Decision) {
        let (node, id) = (self.client.id, self.client.directory.id());
        match decision {
            Decision::FormCluster => log::info!("the voters are forming a new cluster"),
            Decision::Observe => log::info!(
                "the cluster exists already, and this copy of the metadata is new: joining it without a vote"
            ),
            Decision::FoundersLost => log::error!(
                "other nodes in cluster.nodes belong to a cluster, but its voters have no metadata: start them with \
                 their own disks. To found a new cluster instead, stop the other nodes and remove their data"
            ),
            Decision::Copy { .. } => {
                log::info!("this voter will copy the metadata from the leader once one is elected");
            }
            Decision::Wait { replies, needed } => log::info!(
                "this voter has no metadata yet: waiting for {} to answer ({replies} so far)",
                plural(needed, "other node")
            ),
            Decision::UnknownCopy => log::error!(
                "the other voters exclude this node, because they know a different copy of its metadata: its disk \
                 was lost or replaced, or two nodes have the id {node}. If its previous disk is permanently lost, run \
                 'klamm cluster readmit {node} {id}' with --bootstrap of another node"
            ),
        }
    }

    async fn greet(&self, nodes: &HashSet<NodeId>) -> Vec<Greeted> {
        self.client
            .greet(nodes, self.settings.election_timeout_min)
            .await
    }

    /// The leader's state. `None` if no voter leads, or if the state changed during the copy.
    async fn copy(&self) -> Result<Option<StateCopy>, RaftError> {
        for voter in &self.others {
            let copy = fetch(self.client, *voter, CopyKind::Latest).await?;
            if copy.is_some() {
                return Ok(copy);
            }
        }
        Ok(None)
    }

    /// Installs the copy with this voter's own vote in `term`, so that it can't vote for another
    /// candidate up to then.
    async fn install(&self, copy: StateCopy, term: u64) -> Result<(), RaftError> {
        let hard_state = HardState {
            current_term: term.max(copy.position.term),
            voted_for: Some(self.client.id),
        };
        let installed = self.client.storage.install(copy, hard_state).await;
        installed.map_err(|error| RaftError::Damaged(error.to_string()))
    }

    /// Answers greetings until all handles are dropped.
    async fn answer(&self, incoming: &mut mpsc::Receiver<IncomingRpc>) {
        while let Some(request) = incoming.recv().await {
            let reply = match admit(self.client, &request) {
                Ok(envelope) if matches!(envelope.message, Request::Greet) => {
                    answer_greeting(self.client, &envelope, NO_VOTE_TO_GIVE)
                }
                Ok(_) => Err(RaftError::NotJoined),
                Err(rejection) => rejection,
            };
            respond(self.client, request.answer, reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: Greeted = greeted(true, false, 2);
    const OLD: Greeted = greeted(true, true, 7);

    const fn greeted(is_recognised: bool, has_entries: bool, term: u64) -> Greeted {
        Greeted {
            is_recognised,
            has_entries,
            term,
            lead: None,
            excluded_at: None,
            has_other_founders: false,
            log: None,
        }
    }

    #[test]
    fn a_cluster_forms_once_no_other_voter_could_know_an_earlier_copy() {
        let waits = |replies, needed| Decision::Wait { replies, needed };
        assert_eq!(decision(2, &[]), waits(0, 2));
        assert_eq!(decision(2, &[NEW]), waits(1, 2));
        assert_eq!(decision(2, &[NEW, NEW]), Decision::FormCluster);
        assert_eq!(decision(4, &[NEW, NEW]), waits(2, 3));
        assert_eq!(decision(4, &[NEW, NEW, NEW]), Decision::FormCluster);
        // A voter that started an election and can't win it alone.
        let candidate = greeted(true, false, 3);
        assert_eq!(decision(2, &[NEW, candidate]), Decision::FormCluster);
    }

    #[test]
    fn existing_state_is_copied_once_all_voters_have_answered() {
        let waits = |replies, needed| Decision::Wait { replies, needed };
        assert_eq!(decision(2, &[OLD]), waits(1, 2));
        assert_eq!(decision(2, &[OLD, NEW]), Decision::Copy { term: 7 });
        assert_eq!(decision(4, &[OLD, OLD, OLD]), waits(3, 4));
    }

    #[test]
    fn one_voter_that_knows_another_copy_is_enough() {
        const KNOWS: Greeted = greeted(false, true, 7);
        assert_eq!(decision(2, &[OLD, KNOWS]), Decision::UnknownCopy);
        assert_eq!(decision(2, &[KNOWS]), Decision::UnknownCopy);
    }
}
