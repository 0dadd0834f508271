//! Proposals: commands that are committed together, and at most once.
//!
//! The result of a Raft write can be "unknown": the write may or may not be committed. The proposer then sends the same
//! proposal again with the same id, and replay skips it if it was already applied.
//!
//! The state for this is bounded: only the id of the last proposal of each proposer (a voter). That is enough, because
//! a proposer numbers its proposals in ascending order, appends them to its own log in that order, and gives up on a
//! number before it uses the next one. So once a number is committed, no lower number of the same session can follow. A
//! session is one run of the proposer's process. Proposals of an earlier session are never sent again.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{MetadataCommand, MetadataImage};
use klamm_model::BrokerId;

/// One run of a proposer's process. Generated when the process starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionId(pub Uuid);

/// Identifies a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProposalId {
    /// The voter that made the proposal.
    pub proposer: BrokerId,
    /// The proposer's current session.
    pub session: SessionId,
    /// Increases with each proposal of a session.
    pub sequence: u64,
}

/// Commands that take effect together. A proposal without commands changes nothing and serves as a barrier.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Stays the same when the proposal is sent again.
    pub id: ProposalId,
    /// In replay order.
    pub commands: Vec<MetadataCommand>,
}

/// The result of replaying a committed proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replayed {
    /// All of its commands were replayed.
    Applied,
    /// It had already been replayed, so nothing has changed.
    Duplicate,
}

impl MetadataImage {
    /// Replays a committed proposal, unless it has already been replayed.
    pub fn replay_proposal(&mut self, proposal: &Proposal) -> Replayed {
        let id = proposal.id;
        if let Some(last) = self.last_proposals.get(&id.proposer)
            && last.session == id.session
            && id.sequence <= last.sequence
        {
            return Replayed::Duplicate;
        }
        std::sync::Arc::make_mut(&mut self.last_proposals).insert(id.proposer, id);
        for command in &proposal.commands {
            self.replay(command);
        }
        Replayed::Applied
    }
}
