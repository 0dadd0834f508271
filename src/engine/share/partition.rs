//! The leader's side of a share-partition: a record's way from the log to its end.
//!
//! ```text
//! log → backlog → locked → being stored → finished
//!          ↑                 │      ↕
//!          └─────────────────┘  dead letter
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::mem::take;
use std::num::NonZeroU64;
use std::ops::Range;

use super::backlog::{Backlog, Run};
use super::locks::{Lock, Locks};
use super::{Cause, Holder, Outcome, RecordState, Span, Spans};
use crate::metadata::ShareConfig;
use klamm_model::queue::AcknowledgeType;
use klamm_model::{ErrorCode, Now, Offset, Refusal, Timestamp, Uptime};

/// Changes are merged up to this many offsets, so that one never affects many pages.
const MERGED_OFFSETS_MAX: i64 = 4_096;
/// Reading pauses while this many changes wait for a write.
const CHANGES_MAX: usize = 50_000;
/// A read isn't worth it with room for fewer records.
const SCAN_RECORDS_MIN: i64 = 1_000;
const DEAD_RUNS_PER_WRITE: usize = 1_000;

/// What a member says about its records in one partition, in the order of their offsets.
pub type Acknowledgements = Vec<(Range<Offset>, AcknowledgeType)>;

/// Invariant: each unfinished record below `scanned_to` is in exactly one of the backlog, the locks, a write and the dead letters.
pub struct SharePartition {
    /// It may be replaced at any time, unless the ordering or the isolation differ.
    pub config: ShareConfig,
    /// As committed.
    start: Offset,
    log_start: Offset,
    scanned_to: Offset,
    /// What earlier leaders have stored about the records from there on.
    inherited: Spans,
    backlog: Backlog,
    locks: Locks,
    /// By session, the last request that has accepted or rejected records.
    settled: BTreeMap<u64, Acknowledgements>,
    dead: VecDeque<(Run, Cause)>,
    /// The records whose dead letters are being written.
    burying: Vec<(Run, Cause)>,
    changes: Vec<Span>,
    /// The records of those changes, and of the write in flight.
    changed: Vec<(Run, RecordState)>,
    writing: Vec<(Run, RecordState)>,
    unfinished: i64,
    /// The caller may take these.
    pub counts: Counts,
}

/// Records that have left the queue without being accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Rejected or exhausted.
    pub failed: i64,
    /// Offsets that were deleted from the log before they were finished.
    pub lost: i64,
    /// Offsets that compaction had emptied when they were first read, perhaps before the group began.
    pub compacted: i64,
}

/// Consecutive records of one batch.
#[derive(Clone, Debug)]
pub struct Scanned {
    /// Just one if there is a key.
    pub offsets: Range<Offset>,
    /// Whether they are markers or aborted, so that no member gets them.
    pub is_hidden: bool,
    /// If a header delays them.
    pub due: Option<Timestamp>,
    /// A hash, if the group orders by key.
    pub key: Option<NonZeroU64>,
}

/// How many records a fetch wants from all its partitions together.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// Acquiring records that have often failed lowers it.
    pub records_max: i64,
    /// Whether the rest of a batch may exceed that.
    pub rounds_up: bool,
    /// How many it has.
    pub acquired: i64,
}

/// Records that a member has just locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquired {
    /// Never empty.
    pub offsets: Range<Offset>,
    /// Including this one.
    pub deliveries: u8,
}

/// Records of one batch whose dead letters must be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetters {
    /// Never empty.
    pub offsets: Range<Offset>,
    /// How many each has had.
    pub deliveries: u8,
    /// Why they are given up.
    pub cause: Cause,
}

impl SharePartition {
    /// Continues from the stored state.
    pub fn new(config: ShareConfig, start: Offset, inherited: Spans) -> SharePartition {
        SharePartition {
            config,
            start,
            log_start: start,
            scanned_to: start,
            inherited,
            backlog: Backlog::default(),
            locks: Locks::default(),
            settled: BTreeMap::new(),
            dead: VecDeque::new(),
            burying: Vec::new(),
            changes: Vec::new(),
            changed: Vec::new(),
            writing: Vec::new(),
            unfinished: 0,
            counts: Counts::default(),
        }
    }

    /// Where to read more of the log, unless too many records are unfinished.
    pub(super) fn next_to_scan(&self) -> Option<Offset> {
        (!self.is_full() && self.changes.len() < CHANGES_MAX).then(|| self.first_unscanned())
    }

    /// Whether so many records are pending that later records must wait too.
    pub fn is_full(&self) -> bool {
        self.room() < (self.config.pending_max / 10).min(SCAN_RECORDS_MIN)
    }

    /// The first offset that is neither scanned nor known to be finished.
    pub fn first_unscanned(&self) -> Offset {
        let finished = self
            .inherited
            .at(self.scanned_to)
            .filter(|it| it.state == RecordState::Finished);
        finished.map_or(self.scanned_to, |it| it.offsets.end)
    }

    /// Takes what a read has found below `end`, as far as there is room. Returns how many unfinished offsets had no record.
    pub fn scan(&mut self, found: impl IntoIterator<Item = Scanned>, end: Offset) -> i64 {
        let mut missing = 0;
        for Scanned {
            offsets,
            is_hidden,
            due,
            key,
        } in found
        {
            missing += self.skip_to(offsets.start, RecordState::Finished);
            if is_hidden {
                self.skip_to(offsets.end, RecordState::Finished);
            }
            while self.scanned_to < offsets.end {
                let room @ 1.. = self.room() else {
                    return missing;
                };
                let (part, state) = self.advance(offsets.end.min(self.scanned_to + room));
                self.admit(part, key, state.unwrap_or(RecordState::Available(0, due)));
            }
        }
        missing + self.skip_to(end, RecordState::Finished)
    }

    /// The log's records below this offset are deleted. Members may still finish those that they hold.
    pub fn set_log_start(&mut self, offset: Offset) {
        self.log_start = offset;
        self.counts.lost += self.skip_to(offset, RecordState::Ended(Outcome::Lost));
    }

    /// Whether more records may be locked.
    pub fn has_free_locks(&self) -> bool {
        self.locks.records < self.config.locks_max
    }

    /// The record that [`Self::acquire`] would begin with. The caller must have its batch by then.
    pub fn next_to_deliver(&mut self, now: Now, wanted: &Wanted) -> Option<Offset> {
        loop {
            let run = self
                .backlog
                .peek(now.wall, wanted.records_max - wanted.acquired)?;
            if run.first < self.log_start {
                self.discard_next(self.log_start - run.first);
            } else if run.deliveries >= self.config.delivery_limit {
                // The limit was lowered.
                self.backlog.take(run.len());
                self.give_up(run, Cause::Exhausted);
            } else {
                return Some(run.first);
            }
        }
    }

    /// Whether the next records come by their due times, and so may lie anywhere in the log.
    pub(super) fn is_delivering_by_time(&self) -> bool {
        self.backlog.has_due()
    }

    /// Finishes at most this many records from the next one on, since they are no longer in the log.
    pub fn discard_next(&mut self, count: i64) {
        if let Some(run) = self.backlog.take(count) {
            self.lose(run);
        }
    }

    /// Locks the next records of one batch, unless a limit forbids it.
    pub fn acquire(&mut self, now: Now, holder: &Holder, wanted: &mut Wanted) -> Option<Acquired> {
        self.next_to_deliver(now, wanted)?;
        let next = self.backlog.peek(now.wall, 0)?;
        let reduced = self.reduced_limit(next.deliveries, wanted.records_max);
        let records_max = reduced.unwrap_or(wanted.records_max);
        let room = (records_max - wanted.acquired).min(self.config.locks_max - self.locks.records);
        let mut run = self.backlog.take(match room {
            ..=0 => return None,
            _ if wanted.rounds_up && reduced.is_none() => next.len(),
            _ => room,
        })?;
        run.deliveries += 1;
        wanted.acquired += run.len();
        wanted.records_max = records_max;
        wanted.rounds_up &= reduced.is_none();
        self.lock(now, holder, run);
        Some(Acquired {
            offsets: run.offsets(),
            deliveries: run.deliveries,
        })
    }

    /// Applies all of these or none. They count once the next write is committed. Offsets below the start are ignored.
    ///
    /// A member may repeat its last request that has accepted or rejected records, since it may have timed out. Those records
    /// are never delivered again, so the request can't be about a later delivery.
    pub(super) fn acknowledge(
        &mut self,
        now: Now,
        holder: &Holder,
        acknowledgements: &[(Range<Offset>, AcknowledgeType)],
    ) -> Result<(), Refusal> {
        self.expire(now);
        let is_repeated = self
            .settled
            .get(&holder.session)
            .is_some_and(|it| it == acknowledgements);
        let new = acknowledgements
            .iter()
            .filter(|it| !is_repeated || it.1 == AcknowledgeType::Renew);
        for (offsets, kind) in new.clone() {
            let reason = match self
                .locks
                .first_not_held(holder, offsets.start.max(self.start)..offsets.end)
            {
                Some(offset) => {
                    format!("the member doesn't hold offset {offset}; its lock may have expired")
                }
                None if *kind == AcknowledgeType::Renew && !self.config.allows_renewals => {
                    "the group has share.renew.acknowledge.enable=false".into()
                }
                None => continue,
            };
            return Err(Refusal::new(ErrorCode::InvalidRecordState, reason));
        }
        let mut settles = false;
        for (offsets, kind) in new {
            for run in self.locks.remove(offsets.clone()) {
                settles |= matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject);
                match kind {
                    // Only offsets that had records are delivered.
                    AcknowledgeType::Gap => self.lose(run),
                    AcknowledgeType::Accept => {
                        self.change(run, RecordState::Ended(Outcome::Accepted))
                    }
                    AcknowledgeType::Reject => self.give_up(run, Cause::Rejected),
                    AcknowledgeType::Renew => self.lock(now, holder, run),
                    AcknowledgeType::Return => {
                        let deliveries = run.deliveries - 1;
                        self.change(
                            Run { deliveries, ..run },
                            RecordState::Available(deliveries, None),
                        );
                    }
                    _ => self.retry(run, self.backoff(now, run)),
                }
            }
        }
        if settles {
            self.settled.insert(holder.session, acknowledgements.into());
        }
        Ok(())
    }

    /// The member's session has ended. Its deliveries count, or a record that crashes consumers would return forever.
    pub fn release(&mut self, holder: &Holder) {
        self.settled.remove(&holder.session);
        for run in self.locks.remove_if(|it| it.holder == *holder) {
            self.retry(run, None);
        }
    }

    /// Ends the locks whose time is over.
    pub(super) fn expire(&mut self, now: Now) {
        if self.locks.next_expiry.is_some_and(|at| at <= now.uptime) {
            for run in self.locks.remove_if(|it| it.until <= now.uptime) {
                self.retry(run, self.backoff(now, run));
            }
        }
    }

    /// When a lock may expire, or a record becomes due.
    pub(super) fn next_tick(&self, now: Now) -> Option<Uptime> {
        let due = self.backlog.next_due().filter(|due| *due > now.wall);
        due.map(|due| now.uptime + (due - now.wall))
            .into_iter()
            .chain(self.locks.next_expiry)
            .min()
    }

    /// Whether there is something for the next write.
    pub(super) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// The changes to store. No other write may begin before [`Self::written`].
    pub(super) fn begin_write(&mut self) -> Vec<Span> {
        self.writing = take(&mut self.changed);
        take(&mut self.changes)
    }

    /// The write is committed, and has left this start offset.
    pub(super) fn written(&mut self, start: Offset) {
        self.start = start;
        for (run, state) in take(&mut self.writing) {
            match state {
                RecordState::Available(_, due) => self.backlog.put_back(run, due),
                RecordState::Archiving(_, cause) => self.dead.push_back((run, cause)),
                RecordState::Finished | RecordState::Ended(_) => {
                    self.unfinished -= run.len();
                    self.backlog.free_key(run);
                }
            }
        }
    }

    /// The next dead letters to write, unless there are none, or [`Self::dead_letters_written`] is still awaited.
    pub(super) fn begin_dead_letters(&mut self) -> Option<Vec<DeadLetters>> {
        if self.dead.is_empty() || !self.burying.is_empty() {
            return None;
        }
        let count = self.dead.len().min(DEAD_RUNS_PER_WRITE);
        self.burying.extend(self.dead.drain(..count));
        let letters = self.burying.iter().map(|&(run, cause)| DeadLetters {
            offsets: run.offsets(),
            deliveries: run.deliveries,
            cause,
        });
        Some(letters.collect())
    }

    /// The dead letters that were to be written are committed.
    pub fn dead_letters_written(&mut self) {
        for (run, _) in take(&mut self.burying) {
            self.change(run, RecordState::Ended(Outcome::Failed));
        }
    }

    /// Whether no member holds a record, and no dead letter is being written.
    pub(super) fn is_at_rest(&self) -> bool {
        self.locks.records == 0 && self.burying.is_empty()
    }

    /// The number of records that members hold, and who holds the first.
    pub fn locked(&self) -> (i64, Option<&Holder>) {
        (self.locks.records, self.locks.first().map(|it| &it.holder))
    }

    /// Counts the records that wait for their time or their key. Of unscanned ones, only a stored back-off is known.
    pub(super) fn delayed(&self, now: Now) -> i64 {
        let backing_off = self
            .inherited
            .from(self.scanned_to)
            .map(|it| match it.state {
                RecordState::Available(_, Some(due)) if due > now.wall => {
                    it.offsets.end - it.offsets.start.max(self.scanned_to)
                }
                _ => 0,
            });
        self.backlog.delayed(now.wall) + backing_off.sum::<i64>()
    }

    /// How many more records may be pending.
    fn room(&self) -> i64 {
        self.config.pending_max - (self.unfinished - self.backlog.set_aside())
    }

    /// Passes the next offsets below `end` that have the same inherited state.
    fn advance(&mut self, end: Offset) -> (Range<Offset>, Option<RecordState>) {
        let first = self.scanned_to;
        let (next, state) = match self.inherited.from(first).next() {
            Some(span) if span.offsets.start <= first => (span.offsets.end, Some(span.state)),
            Some(span) => (span.offsets.start, None),
            None => (end, None),
        };
        if state.is_some() && next <= end {
            self.inherited.remove(Offset::NONE..next);
        }
        self.scanned_to = next.min(end);
        (first..self.scanned_to, state)
    }

    /// Finishes offsets that have no records to deliver, and returns their number.
    fn skip_to(&mut self, end: Offset, finished: RecordState) -> i64 {
        let mut skipped = 0;
        while self.scanned_to < end {
            match self.advance(end) {
                (offsets, None | Some(RecordState::Available(..))) => {
                    skipped += offsets.end - offsets.start;
                    self.store(offsets, finished);
                }
                (offsets, Some(state)) => self.admit(offsets, None, state),
            }
        }
        skipped
    }

    fn admit(&mut self, offsets: Range<Offset>, key: Option<NonZeroU64>, state: RecordState) {
        let count = offsets.end - offsets.start;
        let run = |deliveries| Run {
            first: offsets.start,
            count: count as u32,
            deliveries,
            key,
        };
        match state {
            RecordState::Finished | RecordState::Ended(_) => return,
            RecordState::Available(deliveries, due) => self.backlog.add(run(deliveries), due),
            RecordState::Archiving(deliveries, cause) => {
                let key = key.filter(|_| self.backlog.take_key(run(deliveries)));
                self.dead.push_back((
                    Run {
                        key,
                        ..run(deliveries)
                    },
                    cause,
                ));
            }
        }
        self.unfinished += count;
    }

    /// Records that keep failing come in smaller portions, and the last time alone. So one that crashes its consumers takes no
    /// others with it to the dead letters.
    fn reduced_limit(&self, deliveries: u8, records_max: i64) -> Option<i64> {
        let limit = self.config.delivery_limit;
        if deliveries > 0 && deliveries + 1 >= limit {
            return Some(records_max.min(1));
        }
        let halvings = deliveries.checked_sub(limit.div_ceil(2))? + 1;
        Some((records_max >> halvings.min(32)).max(records_max.min(1)))
    }

    fn lock(&mut self, now: Now, holder: &Holder, run: Run) {
        self.locks.insert(Lock {
            run,
            holder: holder.clone(),
            until: now.uptime + self.config.lock_ms,
        });
    }

    fn backoff(&self, now: Now, run: Run) -> Option<Timestamp> {
        let ms = (self.config.backoff_ms << (run.deliveries - 1).min(31))
            .min(self.config.backoff_ms_max);
        (ms > 0).then(|| (now + ms).wall)
    }

    fn retry(&mut self, run: Run, due: Option<Timestamp>) {
        match run.deliveries < self.config.delivery_limit {
            true => self.change(run, RecordState::Available(run.deliveries, due)),
            false => self.give_up(run, Cause::Exhausted),
        }
    }

    fn give_up(&mut self, run: Run, cause: Cause) {
        self.counts.failed += run.len();
        match self.config.dead_letter_topic {
            Some(_) => self.change(run, RecordState::Archiving(run.deliveries, cause)),
            None => self.change(run, RecordState::Ended(Outcome::Failed)),
        }
    }

    fn lose(&mut self, run: Run) {
        self.counts.lost += run.len();
        self.change(run, RecordState::Ended(Outcome::Lost));
    }

    fn change(&mut self, run: Run, state: RecordState) {
        self.changed.push((run, state));
        self.store(run.offsets(), state);
    }

    fn store(&mut self, offsets: Range<Offset>, state: RecordState) {
        match self.changes.last_mut() {
            Some(last)
                if (last.offsets.end, last.state) == (offsets.start, state)
                    && offsets.end - last.offsets.start <= MERGED_OFFSETS_MAX =>
            {
                last.offsets.end = offsets.end
            }
            _ => self.changes.push(Span { offsets, state }),
        }
    }
}
