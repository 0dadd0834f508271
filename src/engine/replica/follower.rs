//! The follower's replica: how it handles a push.

use super::check_epoch;
use super::progress::epoch_before;
use super::{Ack, Epochs, LogEnds, Mismatch, Push};
use klamm_model::{ErrorCode, LeaderEpoch, Offset};

/// A batch of a push, as described by its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PushedBatch {
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The offset after its last record.
    pub next_offset: Offset,
    /// The epoch in which it was appended. It is older than the push's while the follower catches up.
    pub leader_epoch: LeaderEpoch,
    /// Whether compaction may have removed a tombstone or a marker from it.
    pub may_lack_deletions: bool,
}

/// How to handle a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushOutcome {
    /// First restart the log at `restart_at`, or truncate it at `truncate_at`, if they are given. Then append the
    /// batches from `first_new` on, delete what is below `log_start`, and acknowledge.
    Append {
        /// Delete the whole log, and begin an empty one at this offset.
        restart_at: Option<Offset>,
        /// Truncate the log here: the leader has other records from this offset on, or none.
        truncate_at: Option<Offset>,
        /// Before either, copy the records from this offset on to the quarantine: they may be committed.
        quarantine_from: Option<Offset>,
        /// The index of the first batch that isn't in the log yet.
        first_new: usize,
        /// Records below this offset may be deleted, as the leader has done.
        log_start: Offset,
    },
    /// Report the mismatch to the leader.
    Mismatched(Mismatch),
    /// The push is from an earlier leader, which will learn from the metadata that it no longer leads.
    StaleEpoch,
    /// The push is from a leader that isn't in this node's metadata yet. It asks again.
    UnknownEpoch,
    /// The batches don't begin at the push's offset, or don't continue each other.
    Malformed,
    /// The leader lacks records that are committed. Keep them, and have the leader deposed.
    LeaderLacksRecords,
}

/// Which records a follower doesn't simply truncate when its leader lacks them (ADR 0054).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// It keeps the committed records of this epoch and later ones. `None` if unclean elections aren't recorded.
    pub keeps_from: Option<LeaderEpoch>,
    /// Records of earlier epochs may be committed even above the high watermark, since no replica has stayed in sync.
    pub doubts_before: LeaderEpoch,
}

/// Where the records of a follower's log come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// All of them from this epoch's leader, which keeps the tombstones and markers that they need.
    ThisLeader,
    /// Some from an earlier leader or an earlier run.
    Earlier,
    /// Likewise, and this leader has removed tombstones or markers beyond them. The log has to be copied again.
    Outdated,
}

/// The state of a partition's follower.
#[derive(Debug)]
pub struct FollowerReplica {
    epoch: LeaderEpoch,
    /// Up to where the log is known to agree with this epoch's leader.
    agreed: Option<Offset>,
    origin: Origin,
    origin_before_push: Origin,
    high_watermark: Offset,
    protection: Protection,
    last_ack: Option<Ack>,
}

impl FollowerReplica {
    /// `high_watermark` is the last one that the log knows.
    pub fn new(epoch: LeaderEpoch, high_watermark: Offset) -> FollowerReplica {
        FollowerReplica {
            epoch,
            agreed: None,
            origin: Origin::Earlier,
            origin_before_push: Origin::Earlier,
            high_watermark,
            protection: Protection::default(),
            last_ack: None,
        }
    }

    /// The latest leader epoch in the metadata. Pushes of other epochs are rejected.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The high watermark here. It is never above the leader's, nor above the offset up to which the logs are known to
    /// agree.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Whether a consumer with this leader epoch may read here from `offset` on (KIP-320, KIP-392).
    ///
    /// An offset beyond the end of this log may exist on the leader. So it isn't reported as out of range, and the
    /// consumer asks the leader for it.
    pub fn check_read(
        &self,
        believed: LeaderEpoch,
        offset: Offset,
        log: LogEnds,
    ) -> Result<(), ErrorCode> {
        check_epoch(believed, self.epoch)?;
        match offset > log.end {
            true => Err(ErrorCode::OffsetNotAvailable),
            false => Ok(()),
        }
    }

    /// The metadata name a leader in this epoch.
    pub fn assign(&mut self, epoch: LeaderEpoch) {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.agreed = None;
            self.origin = Origin::Earlier;
            self.last_ack = None;
        }
    }

    /// Sets the protection that the metadata call for.
    pub fn protect(&mut self, protection: Protection) {
        self.protection = protection;
    }

    /// Decides how to handle a push and its batches, given the log as it is now.
    pub fn take(
        &mut self,
        push: &Push,
        batches: &[PushedBatch],
        epochs: &impl Epochs,
    ) -> PushOutcome {
        if push.leader_epoch < self.epoch {
            return PushOutcome::StaleEpoch;
        }
        if push.leader_epoch > self.epoch {
            return PushOutcome::UnknownEpoch;
        }
        let mut next = push.offset;
        for batch in batches {
            if batch.base_offset != next || batch.next_offset <= next {
                return PushOutcome::Malformed;
            }
            next = batch.next_offset;
        }
        let lacking = first_lacking(push, batches, epochs);
        if lacking.is_some_and(|offset| self.must_keep(offset, epochs)) {
            return PushOutcome::LeaderLacksRecords;
        }
        let (restart_at, truncate_at, first_new) = match self.place(push, batches, epochs) {
            Place::Unknown(found) => return PushOutcome::Mismatched(found),
            Place::Nowhere => (Some(push.offset), None, 0),
            Place::Here => match divergence(batches, epochs) {
                // The cut is below the start of the log, so nothing of the log remains.
                (Some(cut), from) if cut < epochs.start_offset() => (Some(cut), None, from),
                (_, from) if precedes_deleted(batches.get(from), epochs) => {
                    (Some(batches[from].base_offset), None, from)
                }
                (cut, from) => (None, cut.or_else(|| stray_tail(push, epochs)), from),
            },
        };
        let is_cut = restart_at.or(truncate_at).is_some();
        let quarantine_from = lacking.filter(|it| is_cut && self.may_be_committed(*it, epochs));
        self.origin_before_push = self.origin;
        if restart_at.is_some() || epochs.end_offset() == Offset::ZERO {
            self.origin = Origin::ThisLeader;
        }
        let known = self.agreed.filter(|_| restart_at.is_none()).unwrap_or(next);
        let agreed = known.max(next);
        self.agreed = Some(agreed);
        // Committed records are never truncated, unless a leader was elected that lacks them.
        let kept = restart_at.or(truncate_at).unwrap_or(self.high_watermark);
        self.high_watermark = kept
            .min(self.high_watermark)
            .max(push.high_watermark.min(agreed));
        PushOutcome::Append {
            restart_at,
            truncate_at,
            quarantine_from,
            first_new,
            log_start: push.log_start.min(self.high_watermark),
        }
    }

    fn must_keep(&self, offset: Offset, epochs: &impl Epochs) -> bool {
        let is_kept = |from| epochs.epoch_of(self.high_watermark + -1) >= Some(from);
        offset < self.high_watermark && self.protection.keeps_from.is_some_and(is_kept)
    }

    fn may_be_committed(&self, offset: Offset, epochs: &impl Epochs) -> bool {
        offset < self.high_watermark
            || epochs.epoch_of(offset) < Some(self.protection.doubts_before)
    }

    fn place(&mut self, push: &Push, batches: &[PushedBatch], epochs: &impl Epochs) -> Place {
        // A prefix that matched once in this epoch still matches: acknowledged records are never given up.
        let is_agreed = self.agreed.is_some_and(|agreed| push.offset <= agreed);
        // The leader can't say what precedes its start. Committed records beyond it are compared instead of copied again.
        let spans_start = push.offset <= push.log_start
            && push.offset > epochs.start_offset()
            && self.must_keep(push.offset, epochs);
        let place = match is_agreed || spans_start {
            true => Place::Here,
            false => place_by_epochs(push, epochs),
        };
        let continues_earlier = matches!(place, Place::Here) && self.origin == Origin::Earlier;
        if continues_earlier && misses_deletions(batches, epochs) {
            self.origin = Origin::Outdated;
            self.agreed = None;
        }
        match self.origin {
            Origin::Outdated => nothing_in_common(push),
            _ => place,
        }
    }

    /// A push could not be carried out, so it isn't known any more up to where the logs agree. The log may still have
    /// the records that were to be replaced, and only those below its own `high_watermark` are committed.
    pub fn failed(&mut self, high_watermark: Offset) {
        self.agreed = None;
        self.high_watermark = high_watermark;
        self.origin = self.origin_before_push;
    }

    /// The acknowledgement to send after a push was carried out.
    pub fn ack(&mut self, log: LogEnds) -> Option<Ack> {
        let agreed = self.agreed?.min(log.end);
        let ack = Ack {
            leader_epoch: self.epoch,
            written: agreed,
            synced: log.synced.min(agreed),
            log_start: log.start,
            high_watermark: Some(self.high_watermark),
        };
        self.last_ack = Some(ack);
        Some(ack)
    }

    /// The acknowledgement to send after a sync, if it differs from the last one.
    pub fn synced(&mut self, log: LogEnds) -> Option<Ack> {
        let before = self.last_ack;
        self.ack(log).filter(|ack| Some(*ack) != before)
    }
}

/// How a push relates to the log.
enum Place {
    /// It continues the log, or lies within it.
    Here,
    /// The leader has to ask about a lower offset.
    Unknown(Mismatch),
    /// The leader has nothing below the push, and the log has nothing that the push could continue.
    Nowhere,
}

fn place_by_epochs(push: &Push, epochs: &impl Epochs) -> Place {
    let (start, end) = (epochs.start_offset(), epochs.end_offset());
    let is_in_log = push.offset > start && push.offset <= end;
    let is_common = is_in_log && epoch_before(epochs, push.offset) == Some(push.previous_epoch);
    // Records below both starts were committed and then deleted, unless the leader doesn't know about them.
    let is_below = push.offset <= start && push.log_end >= start;
    if is_common || is_below {
        return Place::Here;
    }
    match push.offset <= push.log_start || push.log_end < start {
        true => nothing_in_common(push),
        false => Place::Unknown(mismatch(push, epochs)),
    }
}

/// The leader has to push from the start of its log.
fn nothing_in_common(push: &Push) -> Place {
    if push.offset <= push.log_start {
        return Place::Nowhere;
    }
    Place::Unknown(Mismatch {
        leader_epoch: push.leader_epoch,
        offset: push.offset,
        end: Offset::ZERO,
        epoch: LeaderEpoch::NONE,
        epoch_end: Offset::ZERO,
    })
}

/// Whether the log may have records whose tombstones or markers it will never get.
fn misses_deletions(batches: &[PushedBatch], epochs: &impl Epochs) -> bool {
    let (_, first_new) = divergence(batches, epochs);
    let mut new = batches[first_new..].iter();
    epochs.end_offset() > Offset::ZERO && new.any(|batch| batch.may_lack_deletions)
}

/// Where the log and the batches diverge: the offset to truncate at, and the index of the first batch that isn't in the
/// log.
fn divergence(batches: &[PushedBatch], epochs: &impl Epochs) -> (Option<Offset>, usize) {
    let (start, end) = (epochs.start_offset(), epochs.end_offset());
    for (at, batch) in batches.iter().enumerate() {
        if batch.base_offset >= end {
            return (None, at);
        }
        // Batches below the log's start were in the log, and have been deleted.
        let is_gone = batch.next_offset <= start;
        // Compaction merges removed batches, so the log may have only the first records of this one.
        let is_of_epoch = |offset| epochs.epoch_of(offset) == Some(batch.leader_epoch);
        let is_here = batch.next_offset <= end
            && is_of_epoch(batch.base_offset.max(start))
            && is_of_epoch(batch.next_offset + -1);
        if !is_gone && !is_here {
            return (Some(batch.base_offset), at);
        }
    }
    (None, batches.len())
}

/// Whether this batch would be the log's first, and may have an earlier epoch than the records that the log has deleted. After
/// an unclean election those may be of another history, and a segment can't have a lower epoch behind them.
fn precedes_deleted(first_new: Option<&PushedBatch>, epochs: &impl Epochs) -> bool {
    let start = epochs.start_offset();
    let deleted_epoch_max = epochs.epoch_of(start).or(epochs.latest());
    let precedes = |batch: &PushedBatch| {
        batch.base_offset == start && Some(batch.leader_epoch) < deleted_epoch_max
    };
    start > Offset::ZERO && first_new.is_some_and(precedes)
}

/// The first record of the log that the leader lacks, as far as the push shows it.
fn first_lacking(push: &Push, batches: &[PushedBatch], epochs: &impl Epochs) -> Option<Offset> {
    let start = epochs.start_offset();
    let contradicted = |batch: &PushedBatch| {
        let first = batch.base_offset.max(start);
        let other = match epochs.epoch_of(first)? {
            epoch if epoch == batch.leader_epoch => epochs.end_of(epoch)?.1,
            _ => first,
        };
        (other < batch.next_offset.min(epochs.end_offset())).then_some(other)
    };
    let beyond = push.log_end.max(start);
    let is_stray = |epoch: LeaderEpoch| epoch < push.leader_epoch;
    let stray = epochs.epoch_of(beyond).is_some_and(is_stray);
    (batches.iter().find_map(contradicted)).or(stray.then_some(beyond))
}

/// Where to truncate records that an earlier leader has written beyond the end of this leader's log. This leader will
/// never have them.
fn stray_tail(push: &Push, epochs: &impl Epochs) -> Option<Offset> {
    let epoch = epochs.epoch_of(push.log_end)?;
    (epoch < push.leader_epoch).then_some(push.log_end)
}

fn mismatch(push: &Push, epochs: &impl Epochs) -> Mismatch {
    let end = epochs.end_offset();
    let (epoch, epoch_end) = epochs.end_of(push.previous_epoch).unwrap_or_else(|| {
        // The requested epoch is newer than everything in this log.
        let latest = epochs.epoch_of(end + -1);
        (latest.unwrap_or(LeaderEpoch::NONE), end)
    });
    Mismatch {
        leader_epoch: push.leader_epoch,
        offset: push.offset,
        end,
        epoch,
        epoch_end,
    }
}

#[cfg(test)]
mod tests;
