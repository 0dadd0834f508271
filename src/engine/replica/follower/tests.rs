//! Tests of `follower`.

use std::assert_matches;

use super::*;

const EPOCH: LeaderEpoch = LeaderEpoch(9);

/// The epochs of the records from `start` on, and that of the last record written, which may be deleted.
struct Log {
    start: i64,
    epochs: Vec<i32>,
    latest: Option<i32>,
}

impl Log {
    fn new(start: i64, epochs: &[i32]) -> Log {
        Log {
            start,
            epochs: epochs.to_vec(),
            latest: epochs.last().copied(),
        }
    }
}

impl Epochs for Log {
    fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        let at = usize::try_from(offset.0 - self.start).ok()?;
        self.epochs.get(at).copied().map(LeaderEpoch)
    }

    fn end_of(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let upper = self.epochs.partition_point(|known| *known <= epoch.0);
        let is_known = epoch.0 <= *self.epochs.last()?;
        let found = upper.checked_sub(1).map_or(epoch.0, |at| self.epochs[at]);
        is_known.then_some((LeaderEpoch(found), Offset(self.start + upper as i64)))
    }

    fn latest(&self) -> Option<LeaderEpoch> {
        self.latest.map(LeaderEpoch)
    }

    fn start_offset(&self) -> Offset {
        Offset(self.start)
    }

    fn end_offset(&self) -> Offset {
        Offset(self.start + self.epochs.len() as i64)
    }
}

fn push(offset: i64, previous: i32, log: std::ops::Range<i64>) -> Push {
    Push {
        leader_epoch: EPOCH,
        offset: Offset(offset),
        previous_epoch: LeaderEpoch(previous),
        high_watermark: Offset(log.end),
        log_start: Offset(log.start),
        log_end: Offset(log.end),
    }
}

fn batch(offsets: std::ops::Range<i64>, epoch: i32) -> PushedBatch {
    PushedBatch {
        base_offset: Offset(offsets.start),
        next_offset: Offset(offsets.end),
        leader_epoch: LeaderEpoch(epoch),
        may_lack_deletions: false,
    }
}

fn take(log: &Log, high_watermark: i64, push: Push, batches: &[PushedBatch]) -> PushOutcome {
    let mut follower = FollowerReplica::new(EPOCH, Offset(high_watermark));
    follower.take(&push, batches, log)
}

fn appends(
    restart_at: Option<i64>,
    truncate_at: Option<i64>,
    first_new: usize,
    log_start: i64,
) -> PushOutcome {
    PushOutcome::Append {
        restart_at: restart_at.map(Offset),
        truncate_at: truncate_at.map(Offset),
        quarantine_from: None,
        first_new,
        log_start: Offset(log_start),
    }
}

fn saving(from: i64, mut outcome: PushOutcome) -> PushOutcome {
    if let PushOutcome::Append {
        quarantine_from, ..
    } = &mut outcome
    {
        *quarantine_from = Some(Offset(from));
    }
    outcome
}

#[test]
fn records_that_the_leader_lacks_are_kept_if_committed_and_saved_if_in_doubt() {
    let log = Log::new(0, &[4; 6]);
    for (push, batches) in [
        (push(3, 4, 0..3), vec![]),
        (push(3, 4, 0..8), vec![batch(3..8, 9)]),
    ] {
        let take = |high_watermark, unclean_in, recovered_in| {
            let mut follower = FollowerReplica::new(EPOCH, Offset(high_watermark));
            follower.protect(Protection {
                keeps_from: Some(LeaderEpoch(unclean_in)),
                doubts_before: LeaderEpoch(recovered_in),
            });
            follower.take(&push, &batches, &log)
        };
        let truncates = appends(None, Some(3), 0, 0);
        assert_eq!(take(4, 4, 9), PushOutcome::LeaderLacksRecords);
        assert_eq!(take(4, 5, 0), saving(3, truncates));
        assert_eq!(take(3, 0, 5), saving(3, truncates));
        assert_eq!(take(3, 0, 4), truncates);
    }
}

#[test]
fn a_log_that_ends_below_the_leaders_start_is_reset_to_that_start() {
    let log = Log::new(0, &[1, 1, 1]);
    let batches = [batch(10..15, 2)];
    let taken = take(&log, 3, push(10, -1, 10..20), &batches);
    assert_eq!(taken, appends(Some(10), None, 0, 10));
    // At any offset other than its log's start, the leader has to look for a common point.
    let taken = take(&log, 3, push(15, 2, 10..20), &[]);
    assert_matches!(taken, PushOutcome::Mismatched(found) if found.end == Offset(3));
}

#[test]
fn the_batch_that_holds_the_leaders_start_may_begin_before_it() {
    // The log was restarted at 15, where the leader's log begins in the middle of a batch.
    let log = Log::new(15, &[]);
    let batches = [batch(13..18, 2)];
    let taken = take(&log, 15, push(13, -1, 15..18), &batches);
    assert_eq!(taken, appends(Some(13), None, 0, 15));
    // Once the batch is in the log, it is recognized, although this log begins in its middle too.
    let log = Log::new(15, &[2, 2, 2]);
    let taken = take(&log, 18, push(13, -1, 15..18), &batches);
    assert_eq!(taken, appends(None, None, 1, 15));
}

#[test]
fn records_that_may_differ_from_the_leaders_before_its_start_are_dropped() {
    // The records of epoch 7 are from a leader that never committed any.
    let log = Log::new(0, &[1, 1, 7, 7, 7]);
    let taken = take(&log, 1, push(3, -1, 3..9), &[batch(3..9, 8)]);
    assert_eq!(taken, appends(Some(3), None, 0, 3));
    // The leader's log is empty, but it knows the epoch of the last record written.
    let log = Log::new(0, &[1, 1, 4]);
    assert_eq!(
        take(&log, 3, push(3, 4, 3..3), &[]),
        appends(None, None, 0, 3)
    );
    assert_eq!(
        take(&log, 3, push(3, 5, 3..3), &[]),
        appends(Some(3), None, 0, 3)
    );
}

#[test]
fn a_leader_whose_log_ends_below_the_followers_start_is_followed_from_its_start() {
    // A replica was made leader although it lacked committed records.
    let log = Log::new(20, &[4, 4]);
    let taken = take(&log, 22, push(12, 8, 5..12), &[]);
    let PushOutcome::Mismatched(found) = taken else {
        panic!("{taken:?}");
    };
    assert_eq!((found.end, found.epoch_end), (Offset(0), Offset(0)));
    let mut follower = FollowerReplica::new(EPOCH, Offset(22));
    let taken = follower.take(&push(5, -1, 5..12), &[batch(5..12, 8)], &log);
    assert_eq!(taken, saving(20, appends(Some(5), None, 0, 5)));
    assert_eq!(follower.high_watermark(), Offset(12));
    let ends = LogEnds {
        start: Offset(5),
        end: Offset(12),
        synced: Offset(12),
    };
    let ack = follower.ack(ends).unwrap();
    assert_eq!(ack.written, Offset(12));
}

#[test]
fn a_late_question_at_the_leaders_start_takes_nothing_back() {
    let mut follower = FollowerReplica::new(EPOCH, Offset(0));
    let log = Log::new(0, &[1, 1, 2]);
    follower.take(&push(3, 2, 0..6), &[batch(3..6, 2)], &log);
    // The leader has deleted everything that it believes the follower to have, and asks at its new start.
    let log = Log::new(0, &[1, 1, 2, 2, 2, 2]);
    let taken = follower.take(&push(4, -1, 4..6), &[batch(4..5, 2)], &log);
    assert_eq!(taken, appends(None, None, 1, 4));
    // In the next epoch, the logs aren't known to agree.
    follower.assign(EPOCH.next());
    let asked = Push {
        leader_epoch: EPOCH.next(),
        ..push(4, -1, 4..6)
    };
    let taken = follower.take(&asked, &[batch(4..5, 2)], &log);
    assert_eq!(taken, appends(Some(4), None, 0, 4));
}

#[test]
fn a_log_is_cut_at_the_first_record_of_another_epoch_and_equal_batches_are_skipped() {
    let log = Log::new(0, &[1, 1, 5, 5, 7]);
    let batches = [batch(0..2, 1), batch(2..4, 5), batch(4..6, 8)];
    let taken = take(&log, 2, push(0, -1, 0..6), &batches);
    assert_eq!(taken, appends(None, Some(4), 2, 0));
    // Records beyond the leader's end are truncated too.
    let taken = take(&log, 2, push(4, 5, 0..4), &[]);
    assert_eq!(taken, appends(None, Some(4), 0, 0));
}

/// Compaction on the leader has made one empty batch of several, and this log has only the first of them. The rest of
/// the log is from a leader that never committed it.
#[test]
fn a_log_that_leaves_the_leaders_within_an_empty_batch_is_cut() {
    let log = Log::new(0, &[5, 5, 5, 6, 6, 6]);
    let taken = take(
        &log,
        3,
        push(0, -1, 0..9),
        &[batch(0..5, 5), batch(5..9, 7)],
    );
    assert_eq!(taken, appends(None, Some(0), 0, 0));
}

#[test]
fn the_high_watermark_is_never_above_the_leaders_or_the_end_of_the_log() {
    let log = Log::new(0, &[1, 1]);
    let mut follower = FollowerReplica::new(EPOCH, Offset(0));
    follower.take(&push(2, 1, 0..9), &[batch(2..4, 1)], &log);
    assert_eq!(follower.high_watermark(), Offset(4));
    let pushed = Push {
        high_watermark: Offset(3),
        ..push(2, 1, 0..9)
    };
    let mut follower = FollowerReplica::new(EPOCH, Offset(0));
    follower.take(&pushed, &[batch(2..4, 1)], &log);
    assert_eq!(follower.high_watermark(), Offset(3));
}

#[test]
fn a_follower_deletes_records_like_its_leader_once_it_knows_them_as_committed() {
    let log = Log::new(0, &[1, 1]);
    let taken = take(&log, 2, push(2, 1, 1..9), &[]);
    assert_eq!(taken, appends(None, None, 0, 1));
    let taken = take(&log, 0, push(2, 1, 2..9), &[]);
    assert_eq!(taken, appends(None, None, 0, 2));
    let taken = take(&log, 0, push(2, 1, 3..9), &[]);
    assert_eq!(
        taken,
        appends(None, None, 0, 2),
        "up to where it is committed"
    );
    // The follower has nothing of the batch in which the leader's log begins.
    let taken = take(&log, 0, push(2, 1, 3..9), &[batch(2..3, 1)]);
    assert_eq!(taken, appends(None, None, 0, 3));
}

#[test]
fn reads_are_checked_by_epoch_and_offsets_beyond_the_log_are_not_yet_available() {
    let follower = FollowerReplica::new(EPOCH, Offset(5));
    let ends = LogEnds {
        start: Offset(3),
        end: Offset(8),
        synced: Offset(8),
    };
    let check = |epoch, offset| follower.check_read(LeaderEpoch(epoch), Offset(offset), ends);
    assert_eq!(check(-1, 4), Ok(()));
    assert_eq!(check(9, 8), Ok(()), "it waits for the high watermark");
    assert_eq!(check(9, 9), Err(ErrorCode::OffsetNotAvailable));
    assert_eq!(check(8, 4), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(check(10, 4), Err(ErrorCode::UnknownLeaderEpoch));
}

#[test]
fn pushes_of_another_epoch_are_not_taken() {
    let log = Log::new(0, &[1]);
    let of = |epoch| Push {
        leader_epoch: LeaderEpoch(epoch),
        ..push(1, 1, 0..1)
    };
    assert_eq!(take(&log, 0, of(8), &[]), PushOutcome::StaleEpoch);
    assert_eq!(take(&log, 0, of(10), &[]), PushOutcome::UnknownEpoch);
}

fn without_its_deletions(offsets: std::ops::Range<i64>) -> PushedBatch {
    PushedBatch {
        may_lack_deletions: true,
        ..batch(offsets, 1)
    }
}

#[test]
fn a_log_that_would_miss_a_deletion_is_copied_again_once() {
    let mut follower = FollowerReplica::new(EPOCH, Offset(3));
    let (log, rest) = (Log::new(0, &[1, 1, 1]), [without_its_deletions(3..8)]);
    for batches in [&rest[..], &[]] {
        let taken = follower.take(&push(3, 1, 0..9), batches, &log);
        assert_matches!(taken, PushOutcome::Mismatched(found) if found.end == Offset::ZERO);
    }
    let taken = follower.take(&push(0, -1, 0..9), &[batch(0..3, 1)], &log);
    assert_eq!(taken, appends(Some(0), None, 0, 0));
    let taken = follower.take(&push(3, 1, 0..9), &rest, &log);
    assert_eq!(taken, appends(None, None, 0, 0));
}

#[test]
fn a_log_is_kept_if_it_has_the_offsets_of_the_removed_deletions() {
    let batches = [without_its_deletions(0..2), batch(2..8, 1)];
    let taken = take(&Log::new(0, &[1, 1]), 2, push(0, -1, 0..8), &batches);
    assert_eq!(taken, appends(None, None, 1, 0));
}

#[test]
fn records_that_could_not_be_replaced_do_not_count_as_committed() {
    let (log, push, batches) = (Log::new(0, &[4; 6]), push(3, 4, 0..6), [batch(3..6, 9)]);
    let mut follower = FollowerReplica::new(EPOCH, Offset(3));
    follower.protect(Protection {
        keeps_from: Some(LeaderEpoch(0)),
        doubts_before: EPOCH,
    });
    let first = follower.take(&push, &batches, &log);
    follower.failed(Offset(3));
    assert_eq!(follower.take(&push, &batches, &log), first);
}
