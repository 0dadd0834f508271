//! The messages between nodes: async-raft's own in an envelope, and further ones, as MessagePack
//! with named fields. Variants and fields keep their names, since nodes of several builds read
//! them.

use async_raft::NodeId;
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, Entry, VoteRequest, VoteResponse,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::codec::LogBatch;
use super::log::LogPosition;
use super::progress::WriteCounts;
use super::{RaftError, RaftSettings};
use klamm_model::{BrokerId, ClusterId, DirectoryId};

pub(super) type Append = AppendEntriesRequest<LogBatch>;
pub(super) type Appended = AppendEntriesResponse;
pub(super) type LogEntry = Entry<LogBatch>;

/// A request with its sender.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Envelope {
    pub from: NodeId,
    /// The sender's copy of the metadata.
    pub directory: DirectoryId,
    pub message: Request,
    /// The copy that the sender counts as a voter. `None` while the founders vote, and for requests that any node answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<DirectoryId>,
    /// Empty from earlier builds.
    #[serde(default)]
    pub writes: WriteCounts,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Append {
        request: Append,
        /// Always 0. Earlier builds truncated their logs up to here.
        trim_to: u64,
        /// The first entry in the leader's log after a truncation. A follower that lacks it needs a
        /// copy of the state.
        #[serde(default)]
        log_start: u64,
    },
    Vote(VoteRequest),
    /// A new copy asks whether an earlier one is known; a voter that wants to start an election
    /// asks whether there is a leader.
    Greet,
    /// Requests a part of the leader's state, for a new copy.
    Copy(Part),
    /// Requests a part of the committed state, for a node that is far behind.
    State(Part),
    /// Requests new committed entries, for an observer.
    Follow(Follow),
}

/// Selects a part of a state copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Part {
    /// Where the part starts, in bytes.
    pub offset: u64,
    /// Identifies the copy; `None` for its first part.
    #[serde(default)]
    pub of: Option<u64>,
}

/// An observer's request for entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Follow {
    /// The last entry that the observer has applied.
    pub after: LogPosition,
    /// The leader that the observer knows of. The voter answers at once if there is another one.
    pub leader: Option<NodeId>,
    /// The longest to wait for new entries.
    pub wait_ms: u32,
    /// The cluster whose metadata it has. `None` if it has none yet, and from earlier builds.
    #[serde(default)]
    pub cluster: Option<ClusterId>,
}

impl Request {
    /// The voter in whose name async-raft would process the request.
    pub fn sender(&self) -> Option<NodeId> {
        match self {
            Request::Append { request, .. } => Some(request.leader_id),
            Request::Vote(request) => Some(request.candidate_id),
            Request::Greet | Request::Copy(_) | Request::State(_) | Request::Follow(_) => None,
        }
    }

    /// Whether any node may send and answer it.
    pub fn is_for_all(&self) -> bool {
        matches!(self, Request::State(_) | Request::Follow(_))
    }
}

/// A reply with the copy of the metadata that its sender has.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Answered {
    pub directory: DirectoryId,
    pub reply: Reply,
    /// Empty from earlier builds.
    #[serde(default)]
    pub writes: WriteCounts,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    Appended(Appended),
    Voted(VoteResponse),
    Greeted(Greeted),
    /// A part of a state copy, with the total size and the id of the copy.
    Copied {
        total: u64,
        chunk: Bytes,
        #[serde(default)]
        of: u64,
    },
    Followed(Followed),
    /// The next entries are no longer in the log: the node must copy the state.
    Cut,
    /// The observer's last entry differs from the committed one.
    Differs,
    /// The voter doesn't lead, or can't answer at the moment.
    NotNow,
    /// The follower is still busy with a slow write. The leader has to send its message again.
    Storing,
    /// The sender's copy of the metadata isn't the known one.
    #[serde(rename = "Stranger")]
    UnknownCopy,
}

/// The answer to a greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Greeted {
    /// The voter knows no other copy of the sender's metadata.
    pub is_recognised: bool,
    /// The voter has log entries, so the cluster already exists.
    pub has_entries: bool,
    /// The latest term that the voter knows.
    pub term: u64,
    /// `None` from earlier builds.
    #[serde(default)]
    pub lead: Option<Lead>,
    /// The last committed entry, if according to it the sender's copy has no vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excluded_at: Option<u64>,
    /// The two nodes aren't founders together, so this answer doesn't count towards founding a cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_founders: bool,
    /// `None` from earlier builds.
    #[serde(default)]
    pub log: Option<LogSummary>,
}

/// Where a node's log ends, and who votes according to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogSummary {
    pub last: LogPosition,
    /// Empty while the founders vote.
    pub voters: Vec<NodeId>,
}

/// Tells a voter whether it may start an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lead {
    /// The voter leads, has recently received a leader's message, or can't take part in a new election yet.
    pub is_led: bool,
    /// How long the voter will still reject all candidates after a leader's message.
    pub refuses_for_ms: u64,
}

/// New entries for an observer.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Followed {
    /// Committed entries, without gaps. May be empty.
    pub entries: Vec<LogEntry>,
    /// The leader, if the voter knows one.
    pub leader: Option<NodeId>,
}

pub(super) fn node_id(broker: BrokerId) -> Result<NodeId, RaftError> {
    NodeId::try_from(broker.0).map_err(|_| RaftError::BadVoterId(broker))
}

pub(super) fn broker_id(node: NodeId) -> Option<BrokerId> {
    i32::try_from(node).ok().map(BrokerId)
}

/// The seeds, except this node.
pub(super) fn other_seeds(settings: &RaftSettings) -> impl Iterator<Item = NodeId> + '_ {
    let others = settings.seeds.iter().filter(|seed| **seed != settings.node);
    others.filter_map(|seed| node_id(*seed).ok())
}

/// The configured voters. Founders must be 1, 3 or 5.
pub(super) fn voters(settings: &RaftSettings) -> Result<Vec<NodeId>, RaftError> {
    let voters = &settings.voters;
    let mut ids = voters
        .iter()
        .map(|voter| node_id(*voter))
        .collect::<Result<Vec<_>, _>>()?;
    ids.sort_unstable();
    ids.dedup();
    match ids.len() {
        1 | 3 | 5 if ids.len() == voters.len() => Ok(ids),
        1.. if !voters.contains(&settings.node) => Ok(ids),
        _ => Err(RaftError::NumberOfVoters {
            count: voters.len(),
        }),
    }
}
