//! A partition's replication: the decisions of its leader and its followers.
//!
//! [`LeaderReplica`] tracks how far the log has been written and synced, on its own node and on each follower, and
//! derives the high watermark from that. It holds all waiting requests. It decides which of them to answer or wake,
//! what to push to which follower, and which ISR to ask for. [`FollowerReplica`] decides how to handle a push. Neither
//! touches a log: the partition's actor does, and reports the result.
//!
//! # How two logs are reconciled
//!
//! A [`Push`] carries records and the position that they continue: an offset, and the epoch of the record before it.
//! Within an epoch, a leader assigns each offset only once, so two logs that have a record with the same offset and
//! epoch agree up to there (KIP-101). If a follower can't take a push, it reports where its log ends and where the
//! requested epoch ends in it ([`Mismatch`]). The leader looks up where that epoch ends in its own log, tries the
//! smaller of the two offsets, and repeats this until the logs agree (KIP-279). The follower then truncates what it has
//! beyond that point: always by epoch, never by the high watermark.
//!
//! If the leader has deleted everything that the follower has, the logs agree nowhere, and the follower restarts its
//! log where the leader's begins. A leader that asks at the start of its log sends the first records along: there is
//! nothing below to agree on, and the batch that contains the start may begin before it. Followers delete what their
//! leader has deleted.
//!
//! Each replica compacts its log at its own times. So the leader may have removed a tombstone or a marker that the
//! follower lacks, while the follower still has the records that it refers to, from an earlier leader. The follower
//! recognises such a place by its batch, and restarts its log too.
//!
//! | rule | where |
//! |---|---|
//! | the high watermark is the smallest log end of the replicas that are in the ISR or proposed for it | [`LeaderReplica`] |
//! | it doesn't advance while fewer than `min.insync.replicas` are in sync, or while others are eligible to lead (KIP-966) | [`LeaderReplica`] |
//! | only what a follower has acknowledged in this epoch counts | `progress` |
//! | a follower joins the ISR when it has reached the high watermark and the epoch's start, and the metadata confirm it | `progress` |
//! | a follower that catches up has few pushes in flight, and so have all such followers of a node together | `progress`, [`CatchUpTurns`] |
//! | a log is restarted only where the leader's begins, and only if no part of it is known to agree, or if it would miss a tombstone or a marker | [`FollowerReplica`] |
//! | a follower gives up committed records only after an unclean election, and saves those that may be committed | [`Protection`] |
//! | a leader removes only tombstones and markers that all replicas have | [`LeaderReplica::replicated_to`] |
//! | a push of an older epoch is refused, and one of an epoch that isn't in this node's metadata yet waits | [`FollowerReplica`] |

mod beyond_end;
mod flush;
mod follower;
mod leader;
mod log_tail;
mod nearest;
mod progress;
mod readers;
mod throttle;
mod turns;
mod verification;

use serde::{Deserialize, Serialize};

use crate::metadata::MetadataImage;
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};

pub use beyond_end::{BeyondEndRead, ReadsBeyondEnd};
pub use flush::FlushLimits;
pub use follower::{FollowerReplica, Protection, PushOutcome, PushedBatch};
pub use leader::{
    Acks, Commit, CommitRule, IsrProposal, LeaderReplica, LeaderStart, Pace, PushPlan, Released,
};
pub use log_tail::LogTail;
pub use nearest::{ReadableReplica, ReplicaSelector, nearest, reachable_rack};
pub use readers::{Readers, Waiter};
pub use throttle::{Reservation, Throttle, ThrottleRates, ThrottledPush};
pub use turns::{CATCH_UP_PUSH_BYTES_MAX, CATCH_UP_PUSHES_MAX, CatchUpTurns, pause_after};
pub use verification::{FencingToken, Verifications};

/// A partition's replicas, according to the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// All replicas, the leader included.
    pub replicas: Vec<BrokerId>,
    /// The ISR, including the leader.
    pub in_sync: Vec<BrokerId>,
    /// Increases with each change. A proposal names the partition epoch that it is based on (KIP-497).
    pub partition_epoch: i32,
    /// `min.insync.replicas`.
    pub min_in_sync: usize,
    /// Whether replicas outside of the ISR may be elected (KIP-966). While they may, nothing is committed.
    pub has_eligible_leaders: bool,
}

impl Membership {
    /// Whether a follower on this broker may join the ISR once it has caught up. A slow one may only if writes need it.
    pub fn admits(&self, broker: BrokerId, image: &MetadataImage) -> bool {
        match self.in_sync.len() < self.min_in_sync {
            true => image.is_active(broker),
            false => image.is_fit(broker),
        }
    }
}

/// A log's history of leader epochs.
pub trait Epochs {
    /// The epoch of the record at an offset; `None` if there is no record.
    fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch>;

    /// The largest epoch not above this one that the log knows, and the offset after its last record. `None` if the log
    /// knows nothing about it.
    fn end_of(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)>;

    /// The epoch of the last record that was written, even if that record is deleted by now. `None` if it isn't known.
    fn latest(&self) -> Option<LeaderEpoch>;

    /// The offset of the first record that isn't deleted.
    fn start_offset(&self) -> Offset;

    /// The offset after the last record.
    fn end_offset(&self) -> Offset;
}

/// The information that a leader sends to a follower along with records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Push {
    /// The epoch in which the sender leads.
    pub leader_epoch: LeaderEpoch,
    /// Where the records begin. A push without records asks whether the logs agree up to there.
    pub offset: Offset,
    /// The epoch of the record before `offset`; [`LeaderEpoch::NONE`] if the leader's log begins at `offset` and
    /// nothing is left of that record.
    pub previous_epoch: LeaderEpoch,
    /// The leader's high watermark. The follower adopts it as far as the two logs agree.
    pub high_watermark: Offset,
    /// The start of the leader's log. Records below it may be deleted.
    pub log_start: Offset,
    /// The end of the leader's log.
    pub log_end: Offset,
}

/// Where a log starts and ends, and up to where it is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnds {
    /// The offset of the first record that isn't deleted.
    pub start: Offset,
    /// The offset after the last record.
    pub end: Offset,
    /// The offset after the last record that survives a loss of power.
    pub synced: Offset,
}

/// Everything that a follower has. A later ack never reports less than an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// The epoch that the follower follows. The leader of another epoch ignores the ack.
    pub leader_epoch: LeaderEpoch,
    /// The end of the follower's log, up to which it agrees with the leader's.
    pub written: Offset,
    /// Up to where the follower's log is on disk.
    pub synced: Offset,
    /// Where the follower's log starts. It may have deleted more than its leader.
    pub log_start: Offset,
    /// The follower's, which tells the leader whether to send its own again. Absent before version 5 of the peer protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub high_watermark: Option<Offset>,
}

/// A follower's log doesn't reach where a push begins, or has another record there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mismatch {
    /// The push's epoch. The leader of another epoch ignores the mismatch.
    pub leader_epoch: LeaderEpoch,
    /// The push's offset.
    pub offset: Offset,
    /// The end of the follower's log.
    pub end: Offset,
    /// The largest epoch in the follower's log that isn't above the push's `previous_epoch`.
    pub epoch: LeaderEpoch,
    /// The offset after the last record of `epoch` in the follower's log.
    pub epoch_end: Offset,
}

/// Compares a client's leader epoch with the current one (KIP-320); -1 matches any.
pub fn check_epoch(believed: LeaderEpoch, current: LeaderEpoch) -> Result<(), ErrorCode> {
    match believed {
        LeaderEpoch::NONE => Ok(()),
        epoch if epoch < current => Err(ErrorCode::FencedLeaderEpoch),
        epoch if epoch > current => Err(ErrorCode::UnknownLeaderEpoch),
        _ => Ok(()),
    }
}
