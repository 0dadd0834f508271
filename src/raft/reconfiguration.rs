//! How a voter takes part in a change of the voters, while async-raft is stopped.

use std::sync::Arc;
use std::time::Duration;

use async_raft::RaftStorage;
use async_raft::raft::{Entry, EntryNormal, EntryPayload};
use tokio::sync::Mutex;
use uuid::Uuid;

use super::ProposeError;
use super::codec::{LogBatch, LoggedProposal};
use super::fetcher::{FetchError, Fetcher};
use super::membership::Membership;
use super::network::{Exclusion, PeerClient};
use super::proposer::QueuedProposal;
use klamm_engine::metadata::voters::Voters;
use klamm_engine::metadata::{ProposalId, SessionId};
use klamm_model::BrokerId;

/// A proposal that changes the voters, which this node has accepted as their leader.
pub(super) struct VoterChange {
    pub voters: Arc<Voters>,
    pub proposal: QueuedProposal,
    /// The term in which this node leads, and has committed an entry.
    pub term: u64,
}

/// What a leader has done with a [`VoterChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The entry is in its log. The next election, which the new voters hold, commits it.
    Appended,
    /// It would be removed itself, so another voter has to lead first.
    HandsOver,
    Refused,
}

impl VoterChange {
    /// Appends the change if that is safe, and answers the proposal.
    pub async fn append(mut self, node: BrokerId, client: &PeerClient) -> Outcome {
        let (answer, outcome) = match self.obstacle(node, client) {
            Some((error, outcome)) => (Err(error), outcome),
            None => match client
                .storage
                .replicate_to_log(&[self.entry(node, client)])
                .await
            {
                Ok(()) => (
                    Ok(client.storage.state().images().borrow().clone()),
                    Outcome::Appended,
                ),
                Err(_) => (Err(ProposeError::Unknown), Outcome::Refused),
            },
        };
        // The caller may have given up.
        let _ = self.proposal.answer.send(answer);
        outcome
    }

    fn obstacle(&self, node: BrokerId, client: &PeerClient) -> Option<(ProposeError, Outcome)> {
        let (storage, membership) = (&client.storage, Membership::of(client));
        let not_leader = ProposeError::NotLeader { leader: None };
        let is_committed =
            storage.state().images().borrow().voters() == membership.changed.as_ref();
        let own = self.voters.get(&node).map(|voter| voter.directory);
        if storage.log().hard_state().current_term != self.term {
            Some((not_leader, Outcome::Refused))
        } else if !is_committed || !membership.is_one_step_from(client.id, &self.voters) {
            Some((ProposeError::VotersChanged, Outcome::Refused))
        } else if own != Some(client.directory.id()) {
            Some((not_leader, Outcome::HandsOver))
        } else {
            None
        }
    }

    fn entry(&mut self, node: BrokerId, client: &PeerClient) -> Entry<LogBatch> {
        let id = ProposalId {
            proposer: node,
            session: SessionId(Uuid::new_v4()),
            sequence: 1,
        };
        let commands = self.proposal.commands.take();
        let data = LogBatch {
            proposals: Vec::from_iter(commands.map(|commands| LoggedProposal { id, commands })),
            voters: Some(self.voters.clone()),
        };
        Entry {
            term: self.term,
            index: client.storage.log().last().index + 1,
            payload: EntryPayload::Normal(EntryNormal { data }),
        }
    }
}

/// Copies the entries according to which this node is no voter. No leader sends them, since they count from the moment
/// that they are written. If that fails, the next pre-vote reports the exclusion again.
pub(super) async fn learn_of(exclusion: Exclusion, client: &PeerClient) {
    let fetcher = Fetcher {
        client,
        storing: &Mutex::default(),
    };
    let state = client.storage.state();
    while state.applied() < exclusion.committed {
        let before = state.applied();
        match fetcher.fetch(exclusion.by, None, Duration::ZERO).await {
            Ok(_) if state.applied() > before => {}
            Ok(_) | Err(FetchError::Remote(_)) => return,
            Err(FetchError::Local(fault)) => return client.storage.report(&fault),
        }
    }
}
