//! Detects that this node's copy of the metadata was rolled back to an earlier state.
//!
//! Each copy counts its writes. Every message carries the sender's count and the highest ones that it has seen of the
//! voters, and every write stores them. So followers know of each other through the leader, also after a restart. A copy
//! that receives a higher count for itself than it has reported was rolled back. [`super::rollback`] handles that.

use std::collections::BTreeMap;
use std::sync::Mutex;

use async_raft::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::RaftError;
use super::codec::{decode, encode};
use super::log::LogPosition;
use klamm_model::{DirectoryId, lock};
use klamm_storage::meta::{MetaBatch, MetaTree};

const KEY_PROGRESS: &[u8] = b"p";

/// For each node, a copy of the metadata and the number of its writes.
pub(super) type WriteCounts = BTreeMap<NodeId, (DirectoryId, u64)>;

/// For which candidates a voter may vote, itself included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum VoteLimit {
    /// Only Raft's own rules apply.
    #[default]
    Any,
    /// Those whose log is at least as recent as one that ends here.
    AtLeast(LogPosition),
    Nobody,
}

impl VoteLimit {
    pub fn allows(self, last: LogPosition) -> bool {
        match self {
            VoteLimit::Any => true,
            VoteLimit::AtLeast(floor) => last.recency() >= floor.recency(),
            VoteLimit::Nobody => false,
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Record {
    writes: u64,
    seen: WriteCounts,
    after_rollback: VoteLimit,
}

#[derive(Debug)]
struct Inner {
    /// Only writes that are on disk.
    writes: u64,
    /// The highest count that other nodes can know, unless there was a rollback.
    reported: u64,
    seen: WriteCounts,
    after_start: VoteLimit,
}

#[derive(Debug)]
pub(super) struct Progress {
    inner: Mutex<Inner>,
    after_rollback: watch::Sender<VoteLimit>,
}

impl Progress {
    pub fn read(tree: &MetaTree) -> Result<Progress, RaftError> {
        let record = match tree.get(KEY_PROGRESS)? {
            Some(bytes) => decode("the count of writes", &bytes)?,
            None => Record::default(),
        };
        Ok(Progress {
            inner: Mutex::new(Inner {
                writes: record.writes,
                reported: record.writes,
                seen: record.seen,
                after_start: VoteLimit::Any,
            }),
            after_rollback: watch::Sender::new(record.after_rollback),
        })
    }

    /// Writes a batch together with the counts. Blocks until it is on disk.
    pub fn write(&self, tree: &MetaTree, mut batch: MetaBatch) -> Result<(), RaftError> {
        let record = {
            let inner = lock(&self.inner);
            Record {
                writes: inner.writes.saturating_add(1),
                seen: inner.seen.clone(),
                after_rollback: self.limit_after_rollback(),
            }
        };
        batch.put(KEY_PROGRESS, encode(&record)?);
        tree.apply(batch)?;
        tree.flush()?;
        let mut inner = lock(&self.inner);
        inner.writes = inner.writes.max(record.writes);
        Ok(())
    }

    /// The counts for a message of this node.
    pub fn report(&self, node: NodeId, directory: DirectoryId) -> WriteCounts {
        let mut inner = lock(&self.inner);
        inner.reported = inner.writes;
        let mut counts = inner.seen.clone();
        counts.insert(node, (directory, inner.writes));
        counts
    }

    /// Remembers the highest count of each copy that votes.
    pub fn merge(&self, counts: &WriteCounts, votes: impl Fn(NodeId, DirectoryId) -> bool) {
        let seen = &mut lock(&self.inner).seen;
        seen.retain(|node, (directory, _)| votes(*node, *directory));
        for (&node, &(directory, count)) in counts {
            let is_known = (seen.get(&node))
                .is_some_and(|(known, most)| *known == directory && *most >= count);
            if !is_known && votes(node, directory) {
                seen.insert(node, (directory, count));
            }
        }
    }

    /// Compares this copy with the count that `witness` has seen of it.
    pub fn compare(&self, witness: NodeId, count: u64) {
        let mut inner = lock(&self.inner);
        if count <= inner.reported {
            return;
        }
        if self.after_rollback.send_replace(VoteLimit::Nobody) != VoteLimit::Nobody {
            log::warn!(
                "this node's copy of the metadata was rolled back: it ends at write {}, but node {witness} has seen \
                 write {count}. It has no vote until all other voters have answered",
                inner.reported
            );
        }
        inner.writes = inner.writes.max(count);
        inner.reported = count;
    }

    /// Whether this copy may neither vote nor acknowledge entries.
    pub fn is_rolled_back(&self) -> bool {
        self.limit_after_rollback() == VoteLimit::Nobody
    }

    /// Returns when [`Self::is_rolled_back`] is true.
    pub async fn rolled_back(&self) {
        let mut limit = self.after_rollback.subscribe();
        // Can't fail: the sender is in `self`.
        let _ = limit.wait_for(|it| *it == VoteLimit::Nobody).await;
    }

    pub fn limit_after_rollback(&self) -> VoteLimit {
        *self.after_rollback.borrow()
    }

    /// The next write stores it.
    pub fn set_limit_after_rollback(&self, limit: VoteLimit) {
        self.after_rollback.send_replace(limit);
    }

    /// It isn't stored.
    pub fn set_limit_after_start(&self, limit: VoteLimit) {
        lock(&self.inner).after_start = limit;
    }

    /// Whether this node refuses all candidates.
    pub fn abstains(&self) -> bool {
        self.is_rolled_back() || lock(&self.inner).after_start == VoteLimit::Nobody
    }

    /// Whether this node may vote for a candidate whose log ends here.
    pub fn may_vote_for(&self, last: LogPosition) -> bool {
        self.limit_after_rollback().allows(last) && lock(&self.inner).after_start.allows(last)
    }
}
