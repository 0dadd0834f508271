//! The status of the quorum, as the leader sees it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_raft::NodeId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::directory::Directory;
use super::followers::{Follower, Followers};
use super::observers::{Observer, Observers};
use super::rpc::broker_id;
use super::storage::Storage;
use klamm_engine::metadata::voters::{MetadataReplica, QuorumStatus};
use klamm_model::{BrokerId, DirectoryId};

/// A node that is caught up was heard within this time, and lacks at most this many entries.
const SILENCE_MS_MAX: u64 = 1_000;
const LAG_MAX: u64 = 64;

/// All voters and observers. Log ends are counted as in Kafka: the index after the last entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// The node that reports this status.
    pub leader: BrokerId,
    /// The Raft term.
    pub term: u64,
    /// The index after the last committed entry.
    pub high_watermark: u64,
    /// By ascending id, including the leader.
    pub voters: Vec<QuorumReplica>,
    /// Nodes without a vote that have recently sent the leader a request, by ascending id.
    #[serde(default)]
    pub observers: Vec<QuorumReplica>,
}

/// One node's replica of the metadata log. Values that aren't known in this term are `None`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumReplica {
    /// The node.
    pub id: BrokerId,
    /// Identifies its copy of the metadata.
    pub directory: Option<DirectoryId>,
    /// The index after its last entry.
    pub log_end: Option<u64>,
    /// The age of the latest request that a voter has answered, or that an observer has sent.
    pub heard_ms_ago: Option<u64>,
    /// The age of the latest request with which it had the whole log.
    pub caught_up_ms_ago: Option<u64>,
}

impl Quorum {
    /// What the controller decides on.
    pub fn status(&self) -> QuorumStatus {
        let replica = |it: &QuorumReplica| MetadataReplica {
            id: it.id,
            directory: it.directory.unwrap_or(DirectoryId::NONE),
            is_caught_up: it.heard_ms_ago.is_some_and(|ms| ms <= SILENCE_MS_MAX)
                && it
                    .log_end
                    .is_some_and(|end| end + LAG_MAX >= self.high_watermark),
        };
        QuorumStatus {
            voters: self.voters.iter().map(replica).collect(),
            observers: self.observers.iter().map(replica).collect(),
        }
    }
}

/// The state from which the handle builds the status. Its references are weak, because the store is released when Raft
/// stops.
#[derive(Clone, Debug)]
pub(super) struct QuorumView {
    pub node: BrokerId,
    pub followers: Arc<Followers>,
    pub observers: Arc<Observers>,
    pub storage: Weak<Storage>,
    pub directory: Weak<Directory>,
}

impl QuorumView {
    /// The status in this term. `None` once Raft has stopped.
    pub fn quorum(&self, term: u64) -> Option<Quorum> {
        let (storage, directory) = (self.storage.upgrade()?, self.directory.upgrade()?);
        let now = Instant::now();
        let ago = |at: Option<Instant>| Some(millis(now.saturating_duration_since(at?)));
        let own = QuorumReplica {
            id: self.node,
            directory: Some(directory.id()),
            log_end: Some(storage.log().last().index + 1),
            heard_ms_ago: Some(0),
            caught_up_ms_ago: Some(0),
        };
        let other = |(voter, known): (NodeId, Follower)| {
            Some(QuorumReplica {
                id: broker_id(voter)?,
                directory: storage.voting_copy(voter, &directory),
                log_end: known.acknowledged.map(|index| index + 1),
                heard_ms_ago: ago(known.last_contact),
                caught_up_ms_ago: ago(known.caught_up),
            })
        };
        let others = self.followers.all(term).into_iter().filter_map(other);
        let mut voters: Vec<QuorumReplica> = others.chain([own]).collect();
        voters.sort_by_key(|voter| voter.id);
        let observer = |(node, known): (NodeId, Observer)| {
            Some(QuorumReplica {
                id: broker_id(node)?,
                directory: Some(known.directory),
                log_end: Some(known.last + 1),
                heard_ms_ago: ago(Some(known.last_contact)),
                caught_up_ms_ago: ago(known.caught_up),
            })
        };
        let observers = self.observers.recent(now).into_iter().filter_map(observer);
        let is_promoted =
            |it: &QuorumReplica| voters.iter().any(|voter| voter.directory == it.directory);
        let observers = observers.filter(|it| !is_promoted(it)).collect();
        Some(Quorum {
            leader: self.node,
            term,
            high_watermark: storage.state().applied() + 1,
            voters,
            observers,
        })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
