//! Requests to a share coordinator, and its answers. Other nodes send them too.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Span, Totals};
use klamm_model::{LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};

/// The latest leader epochs of a log, each with its first offset, and the newest first. By it the next leader finds out whether
/// its log has the records that the state is about.
pub type EpochHistory = Vec<(LeaderEpoch, Offset)>;

/// A request about one share group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The group's id.
    pub group: Arc<str>,
    /// What to do.
    pub operation: Operation,
}

/// What a share coordinator can do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Operation {
    /// Creates the missing state of these topics, each with its number of partitions. Members are about to read them.
    Initialize(Vec<(TopicId, i32)>),
    /// Lists the group's partitions from this one on, or the first of them if there are many.
    List(Option<PartitionId>),
    /// Summarises partitions. Finished records are counted from the given offsets on.
    Describe(Vec<(PartitionId, Offset)>),
    /// Returns the history from a partition's last claim.
    History(PartitionId, Fence),
    /// Makes the caller the only one who may read and write a partition's state.
    Claim {
        /// The partition that the caller leads.
        partition: PartitionId,
        /// The fence that it has seen in the summary.
        seen: Fence,
        /// Its leader epoch.
        leader_epoch: LeaderEpoch,
        /// That of its log.
        history: EpochHistory,
        /// The start offset, if there is none yet.
        start: Offset,
        /// The state from here on is dropped, since it isn't about the records that the log has now.
        valid_to: Offset,
    },
    /// Returns the next spans from this offset on.
    Read(PartitionId, Fence, Offset),
    /// Stores changes. Writes are numbered from 1, so that repeating one does no harm.
    Write(PartitionId, Fence, i32, Vec<Span>),
    /// Returns a [`Mark`].
    Mark,
    /// Sets start offsets, and drops the states of all records there. The topics are as in `Initialize`.
    Reset(Mark, Vec<(TopicId, i32)>, Vec<(PartitionId, Offset)>),
    /// Deletes the state of these topics, or of all.
    Delete(Mark, Option<Vec<TopicId>>),
    /// Deletes the state of a topic that no longer exists.
    Forget(TopicId),
    /// Lists the topics of all groups, whichever the request names.
    Topics,
    /// Like `Describe` for the starts of the partitions' logs, with their totals. Builds before 0.5.0 can't decode it.
    Account(Vec<(PartitionId, Offset)>),
}

impl Operation {
    /// The nearest operation that all builds know.
    pub fn for_earlier_builds(mut self) -> Operation {
        match &mut self {
            Operation::Account(wanted) => return Operation::Describe(std::mem::take(wanted)),
            Operation::Write(.., changes) => changes
                .iter_mut()
                .for_each(|change| change.state = change.state.as_stored()),
            _ => {}
        }
        self
    }
}

/// The answer to an [`Operation`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Answer {
    /// To those that aren't named below.
    Done,
    /// To `List`, and to `Describe`. Partitions without state are missing.
    Described(Vec<Summary>),
    /// To `Claim` and `Write`: the fence and the start offset.
    Stored(Fence, Offset),
    /// To `Read`. Empty at the end.
    Spans(Vec<Span>),
    /// To `History`. Empty after a reset.
    History(EpochHistory),
    /// To `Mark`.
    Mark(Mark),
    /// To `Topics`, each after its group.
    Topics(Vec<(Arc<str>, TopicId)>),
    /// To `Account`.
    Accounted(Vec<(Summary, Totals)>),
}

/// Identifies who may write a share-partition's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// Tells the state from one that was deleted.
    pub(super) created: Timestamp,
    /// Rises with each claim and reset.
    pub(super) state_epoch: i32,
}

/// A moment in a coordinator's life. An administrator's request takes one, and then checks that the group is empty. Its reset or
/// deletion is refused if a member has been given partitions since.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub(super) loaded: Timestamp,
    pub(super) epoch: LeaderEpoch,
    pub(super) requests: u64,
}

/// A share-partition's stored state in a few numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The partition.
    pub partition: PartitionId,
    /// The current fence.
    pub fence: Fence,
    /// That of the last claim; -1 after a reset.
    pub leader_epoch: LeaderEpoch,
    /// All earlier records are finished; -1 if a leader has yet to choose it.
    pub start: Offset,
    /// The number of finished offsets after it.
    pub finished: i64,
}
