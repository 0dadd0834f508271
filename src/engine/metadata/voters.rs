//! Adds and removes voters, one at a time (KIP-853, `docs/internals/adr/0050-changing-voters.md`).
//!
//! Raft keeps each such change safe. The checks here keep the cluster available: a change is refused unless a majority
//! of the resulting voters is caught up.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::{MetadataCommand, MetadataImage, Refusal};
use klamm_model::{BrokerId, Collect, DirectoryId, ErrorCode};

/// More voters only make each change slower. This leaves room to replace some of five.
const VOTERS_MAX: usize = 7;

/// The voters of a cluster that has changed them.
pub type Voters = BTreeMap<BrokerId, Voter>;

/// A node that votes on the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voter {
    /// The copy of the metadata that votes. With any other, the node doesn't.
    pub directory: DirectoryId,
    /// Where nodes reach it that don't have its registration yet, as `host:port`.
    pub address: Option<String>,
}

/// The copies of the metadata, as the active controller sees them.
#[derive(Clone, Debug, Default)]
pub struct QuorumStatus {
    /// Including the active controller.
    pub voters: Vec<MetadataReplica>,
    /// The nodes without a vote.
    pub observers: Vec<MetadataReplica>,
}

/// One node's copy of the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataReplica {
    /// The node.
    pub id: BrokerId,
    /// [`DirectoryId::NONE`] for a founding voter that has never been seen.
    pub directory: DirectoryId,
    /// Whether it responds, and lacks at most a few entries.
    pub is_caught_up: bool,
}

/// Names a node's copy of the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterKey {
    /// The node.
    pub id: BrokerId,
    /// `None` for whichever copy the node has.
    pub directory: Option<DirectoryId>,
}

impl VoterKey {
    fn matches(&self, replica: &MetadataReplica) -> bool {
        self.id == replica.id && self.directory.is_none_or(|it| it == replica.directory)
    }
}

impl From<&MetadataReplica> for VoterKey {
    fn from(replica: &MetadataReplica) -> VoterKey {
        VoterKey {
            id: replica.id,
            directory: Some(replica.directory),
        }
    }
}

impl QuorumStatus {
    /// These voters, of which nothing else is known.
    pub fn of_voters(ids: impl IntoIterator<Item = BrokerId>) -> QuorumStatus {
        let unknown = |id| MetadataReplica {
            id,
            directory: DirectoryId::NONE,
            is_caught_up: false,
        };
        QuorumStatus {
            voters: ids.into_iter().map(unknown).collect(),
            observers: Vec::new(),
        }
    }

    /// Whether a copy of this node votes.
    pub fn has_voter(&self, id: BrokerId) -> bool {
        self.voters.iter().any(|voter| voter.id == id)
    }
}

/// Makes an observer a voter.
///
/// | refused with | because |
/// |---|---|
/// | DUPLICATE_VOTER | the node is a voter |
/// | BROKER_ID_NOT_REGISTERED | the node isn't registered |
/// | INVALID_REQUEST | there would be too many voters |
/// | REQUEST_TIMED_OUT | it isn't caught up, or too few voters are. As in Kafka, this may be tried again |
pub fn add_voter(image: &MetadataImage, quorum: &QuorumStatus, key: VoterKey) -> Decided {
    let id = key.id;
    if quorum.has_voter(id) {
        let message = format!("Node {id} is already a voter.");
        return Err(Refusal::new(ErrorCode::DuplicateVoter, message));
    }
    if image.broker(id).is_none() {
        let message = format!("Broker ID {id} is not currently registered.");
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
    }
    if quorum.voters.len() >= VOTERS_MAX {
        let message = format!("A cluster has at most {VOTERS_MAX} voters.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let observer = quorum.observers.iter().find(|it| key.matches(it));
    let Some(observer) = observer.filter(|it| it.is_caught_up && image.is_active(id)) else {
        let copy = key
            .directory
            .map(|it| format!(" with the directory ID {it}"));
        let copy = copy.unwrap_or_default();
        let message =
            format!("Node {id} isn't running{copy}, or hasn't caught up with the metadata.");
        return Err(Refusal::new(ErrorCode::RequestTimedOut, message));
    };
    set_voters(image, quorum.voters.iter().chain([observer]), None)
}

/// Makes a voter an observer. Its copy of the metadata is retired: only an operator can make it a voter again. A copy
/// whose node runs with another one isn't retired, since its disk may only have failed to mount.
///
/// | refused with | because |
/// |---|---|
/// | VOTER_NOT_FOUND | the node isn't a voter, or votes with another copy |
/// | INVALID_REQUEST | it is the only voter |
/// | REQUEST_TIMED_OUT | too few of the other voters are caught up |
pub fn remove_voter(image: &MetadataImage, quorum: &QuorumStatus, key: VoterKey) -> Decided {
    let id = key.id;
    let Some(voter) = quorum.voters.iter().find(|it| key.matches(it)) else {
        let message = match quorum.has_voter(id) {
            true => format!("Voter {id} has another directory ID."),
            false => format!("Node {id} isn't a voter."),
        };
        return Err(Refusal::new(ErrorCode::VoterNotFound, message));
    };
    if quorum.voters.len() == 1 {
        let message = format!("Node {id} is the only voter. Add another one first.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let others = quorum.voters.iter().filter(|it| it.id != id);
    let is_missing = quorum
        .observers
        .iter()
        .any(|it| it.id == id && it.is_caught_up);
    set_voters(image, others, (!is_missing).then_some(voter.directory))
}

fn set_voters<'a>(
    image: &MetadataImage,
    replicas: impl Iterator<Item = &'a MetadataReplica> + Clone,
    retired: Option<DirectoryId>,
) -> Decided {
    let all = replicas.clone().count();
    let caught_up = replicas.clone().filter(|it| it.is_caught_up).count();
    if caught_up <= all / 2 {
        let message = format!(
            "Only {caught_up} of the {all} resulting voters are running and caught up, which isn't a majority."
        );
        return Err(Refusal::new(ErrorCode::RequestTimedOut, message));
    }
    let voter = |replica: &MetadataReplica| {
        let broker = image.broker(replica.id);
        let voter = Voter {
            directory: replica.directory,
            address: broker.and_then(|broker| broker.peer_address()),
        };
        (replica.id, voter)
    };
    let voters = replicas.map(voter).collect_map();
    Ok(vec![MetadataCommand::SetVoters { voters, retired }])
}
