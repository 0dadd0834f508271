//! The metadata quorum: the voters agree on the cluster's metadata through Raft, and every node
//! keeps a copy of it.
//!
//! All use of the crate async-raft is in here, behind the handle [`Raft`]. async-raft has serious bugs
//! (`docs/internals/adr/0002-async-raft.md`), so only a small part of it is used: without its membership changes, its
//! snapshots and its reads. This crate decides which entries to apply, from this node's own log.
//!
//! | File | Contents |
//! |---|---|
//! | `handle` | [`Raft`]: start, propose, stop; the thread that Raft runs on |
//! | `roles` | a node joins, and is then a voter or an observer |
//! | `membership` | who the voters are |
//! | `reconfiguration` | how they change |
//! | `voter` | the tasks of a voter |
//! | `observer` | the tasks of a node without a vote |
//! | `fetcher` | copies committed entries from another node |
//! | `proposer` | writes proposals, several in one log entry |
//! | `pre_vote` | allows an election only if a majority has no leader |
//! | `succession` | replaces a leader at once when its process has exited |
//! | `ballots` | asks for votes until they are answered, however slow a voter's disk is |
//! | `appends` | lets a follower's answer count although async-raft has stopped waiting for it |
//! | `patience` | waits longer while all nodes are slow, and lets a slow leader hand over |
//! | `leadership` | publishes leadership once the leader has committed an entry of its own |
//! | `commit_notifier` | tells followers at once what is committed |
//! | `log` | hard state and log entries on disk |
//! | `snapshot` | the metadata image on disk, so that the log can be truncated |
//! | `state` | the metadata image in memory |
//! | `storage` | log, snapshot and state behind async-raft's storage trait |
//! | `network` | requests to other voters |
//! | `server` | requests from other nodes |
//! | `core_queue` | those requests that async-raft answers |
//! | `feed` | committed entries and state for nodes that lack them |
//! | `state_copy` | transfer of the whole state, in parts |
//! | `rpc` | the messages between nodes |
//! | `directory` | identifies each voter's copy of the metadata |
//! | `joining` | how a new copy of the metadata joins the quorum |
//! | `progress` | detects that a copy was rolled back |
//! | `rollback` | how such a copy gets its vote back |
//! | `offline` | reads and replaces the copy of a stopped node |
//! | `catch_up` | how a voter recovers that is too far behind for log entries |
//! | `sources` | selects the voter that an observer follows |
//! | `guard` | corrects async-raft's messages, in both directions |
//! | `followers` | the leader's record of the other voters |
//! | `observers` | a voter's record of the nodes without a vote |
//! | `quorum` | the status of the quorum, for operators |
//! | `forwarded` | the messages between other controllers and the active one |
//! | `transport` | the trait that carries messages to other voters |
//!
//! A cluster is founded by one, three or five voters, which can be changed one at a time. Any number
//! of observers follow without a vote.

use std::time::Duration;

use thiserror::Error;

use klamm_engine::metadata::METADATA_VERSION;
use klamm_model::BrokerId;
use klamm_storage::meta::MetaError;

mod appends;
mod ballots;
mod catch_up;
mod codec;
mod commit_notifier;
mod core_queue;
mod directory;
mod feed;
mod fetcher;
mod followers;
mod forwarded;
mod guard;
mod handle;
mod joining;
mod leadership;
mod log;
mod membership;
mod network;
mod observer;
mod observers;
mod offline;
mod patience;
mod pre_vote;
mod progress;
mod proposer;
mod quorum;
mod reconfiguration;
mod roles;
mod rollback;
mod rpc;
mod server;
mod snapshot;
mod sources;
mod state;
mod state_copy;
mod storage;
mod succession;
mod transport;
mod voter;

#[cfg(test)]
mod tests;

pub use forwarded::{ChangeRequest, ChangeResponse};
pub use handle::{Raft, RaftReply, RaftRpc};
pub use offline::OfflineCopy;
pub use quorum::{Quorum, QuorumReplica};
pub use transport::{NoPeers, RaftTransport, RaftTransportError};

/// The quorum's members and timeouts.
#[derive(Clone, Debug)]
pub struct RaftSettings {
    /// This node.
    pub node: BrokerId,
    /// The voters that found the cluster if it is new: one, three or five. A node that isn't one of them only asks them
    /// for the metadata.
    pub voters: Vec<BrokerId>,
    /// Further nodes that may have the metadata.
    pub seeds: Vec<BrokerId>,
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// Without a leader, a voter starts an election after a random time between this one and
    /// `election_timeout_max`.
    pub election_timeout_min: Duration,
    /// See `election_timeout_min`.
    pub election_timeout_max: Duration,
    /// The growth of the log that triggers a snapshot and a truncation of the log. The size of the
    /// last snapshot counts instead if it is larger.
    pub snapshot_every_bytes: u64,
    /// The latest metadata version that this node supports. The node stops when the cluster moves
    /// to a later one.
    pub metadata_version_max: u16,
}

impl RaftSettings {
    /// The default settings.
    pub fn new(node: BrokerId, voters: Vec<BrokerId>) -> RaftSettings {
        RaftSettings {
            node,
            voters,
            seeds: Vec::new(),
            heartbeat: Duration::from_millis(150),
            election_timeout_min: Duration::from_millis(500),
            election_timeout_max: Duration::from_millis(1_000),
            snapshot_every_bytes: 1 << 20,
            metadata_version_max: METADATA_VERSION,
        }
    }
}

/// Whether this node is the metadata leader, and with it the active controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// This node leads. Its image includes everything that earlier leaders have committed.
    Leader {
        /// The Raft term in which it leads.
        term: u64,
    },
    /// This node doesn't lead.
    Follower {
        /// The leader, if it is known.
        leader: Option<BrokerId>,
    },
}

/// Why Raft can't start, can't go on, or rejects a message.
#[derive(Debug, Error)]
pub enum RaftError {
    /// A request that only the founders of a cluster send each other is from or for another node.
    #[error(
        "one of the two nodes isn't a voter: check that cluster.voters is the same on all nodes"
    )]
    NoVote,
    /// The number of voters is wrong, or one is listed twice.
    #[error("the metadata needs 1, 3 or 5 distinct voters, but the config lists {count}")]
    NumberOfVoters {
        /// How many voters are configured.
        count: usize,
    },
    /// A node's id is negative.
    #[error("voter id {0} is invalid: it must be 0 or above")]
    BadVoterId(BrokerId),
    /// This voter's copy of the metadata is new and may not take part yet.
    #[error("this voter hasn't joined the quorum yet")]
    NotJoined,
    /// The metadata needs a later build, which can read it unchanged.
    #[error(
        "the cluster uses metadata version {spoken}, but this node supports only versions up to {known}: upgrade it"
    )]
    LaterVersion {
        /// The version that the metadata needs.
        spoken: u16,
        /// The latest version that this node supports.
        known: u16,
    },
    /// async-raft rejects the timeouts.
    #[error("invalid Raft settings: {0}")]
    BadSettings(String),
    /// A message can't be decoded, or its sender may not send it.
    #[error("invalid Raft message: {0}")]
    BadMessage(String),
    /// Raft was shut down, or has failed.
    #[error("Raft has stopped")]
    Stopped,
    /// The sender should try again later.
    #[error("too many Raft messages are queued")]
    Busy,
    /// The metadata store has failed.
    #[error(transparent)]
    Store(#[from] MetaError),
    /// The metadata on disk is readable but inconsistent.
    #[error(
        "this node's copy of the metadata is damaged: {0}. With a single node, restore the metadata directory from \
         a backup. A node of a cluster copies the metadata from the other nodes if its next start finds the damage; otherwise \
         move that directory away"
    )]
    Damaged(String),
    /// The operating system refused a thread.
    #[error("can't start the Raft thread: {0}")]
    Thread(#[from] std::io::Error),
}

impl RaftError {
    /// Whether this node needs a new copy of the metadata.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            RaftError::Damaged(_) | RaftError::Store(MetaError::Corrupt { .. })
        )
    }
}

/// Why a proposal has failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// Nothing was changed.
    #[error("this node isn't the metadata leader")]
    NotLeader {
        /// The node to ask instead, if it is known.
        leader: Option<BrokerId>,
    },
    /// The change may be committed already, later or never. The image will show it.
    #[error("it is unknown whether the metadata change was committed")]
    Unknown,
    /// Nothing was changed.
    #[error("Raft has stopped")]
    Stopped,
    /// Nothing was changed.
    #[error("the metadata change is too large: {bytes} bytes")]
    TooLarge {
        /// The size of the encoded commands.
        bytes: usize,
    },
    /// Nothing was changed: the proposal was decided on other voters than the present ones.
    #[error("the voters are being changed")]
    VotersChanged,
    /// Nothing was changed. Deletions may still succeed.
    #[error("the controller's disk has no room for the metadata change")]
    NoRoom,
}
