//! How far a leader has replicated its log to one of its followers.

use std::collections::VecDeque;

use super::{Ack, CommitRule, Epochs, Mismatch, Pace, ReadableReplica};
use klamm_model::{BrokerId, LeaderEpoch, Offset, Uptime};

/// Limit for the bytes in flight to a follower. Beyond it, nothing more is sent until the follower has acknowledged
/// some of them.
const WINDOW_BYTES: usize = 8 * 1024 * 1024;
/// Limit for the pushes in flight, however small they are.
const WINDOW_LEN: usize = 1024;
/// Limit for the pushes in flight to a follower that catches up: the one that it is writing, and the next.
const CATCH_UP_WINDOW_LEN: usize = 2;
/// A question without an answer is repeated after this time. The follower may not have known the leader's epoch yet,
/// and then it doesn't answer.
const ASK_AGAIN_MS: i64 = 100;
/// How long after a push a new high watermark may wait for the next records.
const HIGH_WATERMARK_DELAY_MS: i64 = 20;
/// A follower that hasn't acknowledged its pushes for this long is asked what it has.
const SILENCE_MAX_MS: i64 = 2_000;

/// How far the leader is in finding where a follower's log agrees with its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It isn't known yet where they agree. The time is that of the last question, if one is in flight.
    Asking(Option<Uptime>),
    /// They agree up to the last acknowledged offset, and pushes continue from there.
    Streaming,
}

/// When a follower is told a new high watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Announce {
    AtOnce,
    /// With the next records, if they come soon. A push of its own doubles the messages of a small write.
    WithRecords,
}

/// A push that isn't acknowledged yet.
struct InFlight {
    end: Offset,
    bytes: usize,
    pace: Pace,
}

/// Offsets that a follower gets with each push, or in a push without records if it has all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogBounds {
    pub high_watermark: Offset,
    /// The start of the leader's log. Deleted records must not reappear under the next leader.
    pub log_start: Offset,
}

pub(super) struct Progress {
    pub id: BrokerId,
    stage: Stage,
    /// The pace of the question in flight, if it carries records.
    asked_with: Option<Pace>,
    pace: Pace,
    /// Where the next push begins.
    next: Offset,
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    /// The follower's acknowledged position in this epoch.
    acked: Option<Ack>,
    sent_bounds: LogBounds,
    last_sent: Uptime,
    /// When the follower last had everything.
    caught_up: Uptime,
    /// A time, and where the leader's log ended then. The next mark is set once the follower has everything up to this
    /// one.
    mark: (Uptime, Offset),
    last_ack: Uptime,
    /// Whether the last push is still unacknowledged. One without records isn't in `in_flight`, but can be lost too.
    is_unanswered: bool,
}

impl Progress {
    /// A follower about which nothing is known in this epoch yet. Its log may end where the leader's does, so the first
    /// question is asked there.
    pub fn new(id: BrokerId, log_end: Offset, now: Uptime) -> Progress {
        Progress {
            id,
            stage: Stage::Asking(None),
            asked_with: None,
            pace: Pace::CatchUp,
            next: log_end,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            acked: None,
            sent_bounds: LogBounds {
                high_watermark: Offset::NONE,
                log_start: Offset::NONE,
            },
            last_sent: now,
            caught_up: now,
            mark: (now, log_end),
            last_ack: now,
            is_unanswered: false,
        }
    }

    /// The offset up to which the follower counts for the high watermark.
    pub fn position(&self, rule: CommitRule) -> Option<Offset> {
        self.acked.map(|acked| match rule {
            CommitRule::Synced => acked.synced,
            CommitRule::Written => acked.written,
        })
    }

    /// This follower, if a consumer can continue to read from it at `offset`.
    pub fn readable_at(&self, offset: Offset) -> Option<ReadableReplica> {
        let has = |acked: &Ack| acked.log_start <= offset && offset <= acked.written;
        let acked = self.acked.filter(has)?;
        Some(ReadableReplica {
            id: self.id,
            log_end: acked.written,
            caught_up: self.caught_up,
        })
    }

    /// Whether the follower's log starts at `log_start` or above, as far as it has reported.
    pub fn has_deleted_below(&self, log_start: Offset) -> bool {
        self.acked.is_some_and(|acked| acked.log_start >= log_start)
    }

    /// Where the next push begins, and whether it may carry records; `None` while nothing may be sent.
    pub fn next(
        &self,
        bounds: LogBounds,
        log_end: Offset,
        pace: Pace,
        announce: Announce,
        now: Uptime,
    ) -> Option<(Offset, bool)> {
        match self.stage {
            // At the log's start there is nothing below to agree on, so the first question carries the records.
            // Repeated questions don't, since the follower may be down.
            Stage::Asking(None) => {
                let is_all = self.next == bounds.log_start && self.next < log_end;
                Some((self.next, is_all))
            }
            Stage::Asking(Some(asked)) if now - asked < ASK_AGAIN_MS => None,
            Stage::Asking(Some(_)) => Some((self.next, false)),
            Stage::Streaming if self.next < log_end => {
                self.has_room(pace).then_some((self.next, true))
            }
            Stage::Streaming => {
                let may_wait = announce == Announce::WithRecords
                    && now - self.last_sent < HIGH_WATERMARK_DELAY_MS;
                let is_due = self.sent_bounds.log_start < bounds.log_start
                    || (self.sent_bounds.high_watermark < bounds.high_watermark && !may_wait);
                (is_due && self.in_flight.is_empty()).then_some((self.next, false))
            }
        }
    }

    fn has_room(&self, pace: Pace) -> bool {
        let len_max = match pace {
            Pace::Live => WINDOW_LEN,
            Pace::CatchUp => CATCH_UP_WINDOW_LEN,
        };
        self.in_flight_bytes < WINDOW_BYTES && self.in_flight.len() < len_max
    }

    /// The pace of a follower that isn't in sync.
    pub fn pace(&self) -> Pace {
        self.pace
    }

    pub fn turns_in_use(&self) -> usize {
        let pushes = self.in_flight.iter().map(|push| push.pace);
        let all = pushes.chain(self.asked_with);
        all.filter(|pace| *pace == Pace::CatchUp).count()
    }

    /// Records up to `end` were sent.
    pub fn sent(
        &mut self,
        (end, log_end): (Offset, Offset),
        bytes: usize,
        pace: Pace,
        bounds: LogBounds,
        now: Uptime,
    ) {
        self.sent_bounds = bounds;
        self.last_sent = now;
        self.is_unanswered = true;
        if let Stage::Asking(_) = self.stage {
            self.stage = Stage::Asking(Some(now));
            self.asked_with = (bytes > 0).then_some(pace);
            return;
        }
        if bytes > 0 {
            self.in_flight.push_back(InFlight { end, bytes, pace });
            self.in_flight_bytes += bytes;
            self.next = end;
            if end >= log_end {
                self.pace = Pace::Live;
            } else if !self.has_room(Pace::Live) {
                self.pace = Pace::CatchUp;
            }
        }
    }

    /// Whether the follower has everything below `end`, as far as it counts for the high watermark. With
    /// [`CommitRule::Synced`], records that are only written don't count, for example if the disk hangs.
    fn has_all(&self, rule: CommitRule, end: Offset) -> bool {
        self.position(rule).is_some_and(|position| position >= end)
    }

    /// Handles an acknowledgement of this epoch.
    pub fn acked(&mut self, ack: Ack, rule: CommitRule, log_end: Offset, now: Uptime) {
        if ack.written > log_end {
            // The follower agrees with a log that is longer than this one, so that log can't be this leader's.
            return;
        }
        if let Stage::Asking(_) = self.stage {
            self.stage = Stage::Streaming;
            self.asked_with = None;
            self.next = ack.written;
        }
        while self
            .in_flight
            .front()
            .is_some_and(|first| first.end <= ack.written)
        {
            let first = self.in_flight.pop_front();
            self.in_flight_bytes -= first.map_or(0, |first| first.bytes);
        }
        let known = self.acked.unwrap_or(ack);
        self.acked = Some(Ack {
            leader_epoch: ack.leader_epoch,
            written: known.written.max(ack.written),
            synced: known.synced.max(ack.synced),
            log_start: known.log_start.max(ack.log_start),
            high_watermark: known.high_watermark.max(ack.high_watermark),
        });
        self.next = self.next.max(ack.written);
        self.last_ack = now;
        let announced = self.sent_bounds.high_watermark.min(self.next);
        self.is_unanswered = ack.high_watermark.is_some_and(|it| it < announced);
        self.catch_up(rule, log_end, now);
    }

    /// A follower that is always one sync behind isn't lagging: it had everything as of the last mark.
    fn catch_up(&mut self, rule: CommitRule, log_end: Offset, now: Uptime) {
        let (marked, end) = self.mark;
        if self.has_all(rule, log_end) {
            self.caught_up = now;
        } else if self.has_all(rule, end) {
            self.caught_up = self.caught_up.max(marked);
        } else {
            return;
        }
        self.mark = (now, log_end);
    }

    /// The logs don't agree at the offset that was asked about: determines where to ask next. Answers to earlier
    /// questions are ignored.
    pub fn mismatched(&mut self, found: &Mismatch, epochs: &impl Epochs) {
        if found.offset != self.next && !matches!(self.stage, Stage::Streaming) {
            return;
        }
        // The follower may have lost what it had acknowledged, so that doesn't count any more.
        self.acked = None;
        self.forget_in_flight();
        self.stage = Stage::Asking(None);
        let ours = match epochs.end_of(found.epoch) {
            Some((_, end)) => end,
            None => epochs.end_offset(),
        };
        let try_next = found.epoch_end.min(ours).min(found.end);
        // Each question is below the previous one, so the search ends.
        let below = Offset(self.next.0.min(found.offset.0));
        self.next = match try_next < below {
            true => try_next,
            false => Offset(below.0 - 1).min(found.end),
        }
        .max(epochs.start_offset());
    }

    /// A follower that has everything can lag only from now on.
    pub fn log_grows(&mut self, rule: CommitRule, log_end: Offset, now: Uptime) {
        if self.has_all(rule, log_end) {
            self.caught_up = now;
        }
    }

    /// Pushes in flight may be lost, and it isn't known what the follower has now.
    pub fn link_lost(&mut self) {
        self.forget_in_flight();
        // After a restart the follower may have another disk.
        if let Some(acked) = self.acked.take() {
            self.next = acked.written;
        }
        self.stage = Stage::Asking(None);
    }

    /// Asks a follower again that has been silent for too long. It may have dropped pushes, for example because its
    /// mailbox was full. Its acknowledgement may also be lost: its replica may have died before it could report that
    /// everything is on disk.
    pub fn tick(&mut self, rule: CommitRule, now: Uptime) {
        let silent_since = self.last_sent.max(self.last_ack);
        let lacks = self.position(rule).is_some_and(|has| has < self.next)
            || !self.has_deleted_below(self.sent_bounds.log_start);
        let owes = !self.in_flight.is_empty()
            || (self.stage == Stage::Streaming && (lacks || self.is_unanswered));
        if owes && now - silent_since > SILENCE_MAX_MS {
            self.forget_in_flight();
            self.next = self.acked.map_or(self.next, |acked| acked.written);
            self.stage = Stage::Asking(None);
        }
    }

    pub fn has_everything(&self, log_end: Offset, bounds: LogBounds) -> bool {
        let has_all = self.acked.is_some_and(|acked| acked.synced >= log_end)
            && self.has_deleted_below(bounds.log_start);
        let is_sent = self.sent_bounds.high_watermark >= bounds.high_watermark;
        self.stage == Stage::Streaming && has_all && is_sent && !self.is_unanswered
    }

    fn forget_in_flight(&mut self) {
        self.asked_with = None;
        self.pace = Pace::CatchUp;
        self.in_flight.clear();
        self.in_flight_bytes = 0;
    }

    /// Moves the next push up to the log's start, if that has passed it.
    pub fn start_at_least(&mut self, log_start: Offset) {
        if self.next < log_start {
            self.next = log_start;
            self.stage = Stage::Asking(None);
            self.forget_in_flight();
        }
    }

    /// Whether it has lacked records for longer than `lag_max_ms`.
    pub fn lags(&self, rule: CommitRule, log_end: Offset, lag_max_ms: i64, now: Uptime) -> bool {
        !self.has_all(rule, log_end) && now - self.caught_up > lag_max_ms
    }

    /// Whether the follower has everything that is committed, and everything that the log held when the epoch began.
    pub fn may_join(&self, rule: CommitRule, high_watermark: Offset, epoch_start: Offset) -> bool {
        let position = self.position(rule);
        position.is_some_and(|position| position >= high_watermark && position >= epoch_start)
    }
}

/// The epoch of the record before `offset`, if the log knows it.
pub(super) fn epoch_before(epochs: &impl Epochs, offset: Offset) -> Option<LeaderEpoch> {
    match offset > epochs.start_offset() {
        true => epochs.epoch_of(offset + -1),
        false if offset == epochs.end_offset() => epochs.latest(),
        false => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: LogBounds = LogBounds {
        high_watermark: Offset::NONE,
        log_start: Offset::NONE,
    };

    #[test]
    fn a_follower_that_never_acknowledges_a_sync_is_asked() {
        let end = Offset(10);
        for (rule, asks) in [(CommitRule::Synced, true), (CommitRule::Written, false)] {
            let mut follower = Progress::new(BrokerId(2), end, Uptime(0));
            let ack = Ack {
                leader_epoch: LeaderEpoch(0),
                written: end,
                synced: Offset(8),
                log_start: Offset(0),
                high_watermark: None,
            };
            follower.acked(ack, rule, end, Uptime(0));
            let mut next_at = |ms| {
                let now = Uptime(ms);
                follower.tick(rule, now);
                follower.next(BOUNDS, end, Pace::Live, Announce::AtOnce, now)
            };
            assert_eq!(next_at(SILENCE_MAX_MS), None);
            let question = next_at(SILENCE_MAX_MS + 1);
            assert_eq!(question, asks.then_some((end, false)));
        }
    }

    #[test]
    fn a_high_watermark_that_is_not_acknowledged_is_sent_again() {
        let (end, rule) = (Offset(10), CommitRule::Synced);
        let ack = Ack {
            leader_epoch: LeaderEpoch(0),
            written: end,
            synced: end,
            log_start: Offset(0),
            high_watermark: None,
        };
        let bounds = LogBounds {
            high_watermark: end,
            ..BOUNDS
        };
        // No reply, a late one to an earlier push, the right one, and that of an earlier release.
        for (reply, is_lost) in [
            (None, true),
            (Some(Some(Offset(4))), true),
            (Some(Some(end)), false),
            (Some(None), false),
        ] {
            let mut follower = Progress::new(BrokerId(2), end, Uptime(0));
            follower.acked(ack, rule, end, Uptime(0));
            follower.sent((end, end), 0, Pace::Live, bounds, Uptime(1));
            if let Some(high_watermark) = reply {
                let ack = Ack {
                    high_watermark,
                    ..ack
                };
                follower.acked(ack, rule, end, Uptime(2));
            }
            assert_eq!(follower.has_everything(end, bounds), !is_lost);
            let now = Uptime(2 * SILENCE_MAX_MS);
            follower.tick(rule, now);
            let next = follower.next(bounds, end, Pace::Live, Announce::AtOnce, now);
            assert_eq!(next.is_some(), is_lost);
        }
    }

    /// Whether a follower lags at any time while the leader appends a record every millisecond. The follower
    /// acknowledges all records every 10 ms, and has those below `synced_at` on disk.
    fn lags_under_load(rule: CommitRule, synced_at: impl Fn(i64) -> i64) -> bool {
        let mut follower = Progress::new(BrokerId(2), Offset(0), Uptime(0));
        let mut lags = false;
        for ms in 0..60_000 {
            let (now, end) = (Uptime(ms), Offset(ms));
            if ms % 10 == 0 {
                let ack = Ack {
                    leader_epoch: LeaderEpoch(0),
                    written: end,
                    synced: Offset(synced_at(ms)),
                    log_start: Offset(0),
                    high_watermark: None,
                };
                follower.acked(ack, rule, end, now);
            }
            follower.log_grows(rule, end, now);
            lags |= follower.lags(rule, Offset(ms + 1), 10_000, now);
        }
        lags
    }

    #[test]
    fn a_follower_whose_disk_hangs_lags_and_one_that_is_always_a_sync_behind_does_not() {
        let hangs_at = |ms: i64| ms.min(20_000);
        assert!(lags_under_load(CommitRule::Synced, hangs_at));
        assert!(!lags_under_load(CommitRule::Written, hangs_at));
        // Each sync takes a second, and covers the records that were there when it began.
        let is_slow = |ms: i64| (ms / 1_000 * 1_000 - 1_000).max(0);
        assert!(!lags_under_load(CommitRule::Synced, is_slow));
    }
}
