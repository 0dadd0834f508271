//! The records of a share-partition that wait: for a member, for their time, or for an earlier record of their key.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque, btree_map::Entry};
use std::num::NonZeroU64;
use std::ops::Range;

use super::calendar::Calendar;
use klamm_model::{Offset, Timestamp};

/// Consecutive unfinished records of one batch, with the same history. One with a key is a single record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Run {
    pub first: Offset,
    pub count: u32,
    pub deliveries: u8,
    pub key: Option<NonZeroU64>,
}

impl Run {
    pub fn len(self) -> i64 {
        self.count.into()
    }

    pub fn offsets(self) -> Range<Offset> {
        self.first..self.first + self.len()
    }

    /// Keeps this many records, and returns the others.
    pub fn split_off(&mut self, count: i64) -> Option<Run> {
        let count = u32::try_from(count)
            .ok()
            .filter(|it| (1..self.count).contains(it))?;
        let rest = Run {
            first: self.first + count.into(),
            count: self.count - count,
            ..*self
        };
        self.count = count;
        Some(rest)
    }
}

/// Each takes 40 bytes.
const DELAYED_BEHIND_KEYS_MAX: i64 = 1_000_000;

type MinHeap<T> = BinaryHeap<Reverse<T>>;

#[derive(Default)]
pub(super) struct Backlog {
    /// By offset.
    ready: MinHeap<Run>,
    /// Delayed records, until about their time.
    calendar: Calendar,
    timed: MinHeap<(Timestamp, Run)>,
    /// The earliest of those whose time has come. They go first, and by offset, so that each batch is read once for them.
    due: MinHeap<(Run, Timestamp)>,
    /// For each key with an unfinished record, the records behind that one.
    keys: BTreeMap<NonZeroU64, VecDeque<(Run, Option<Timestamp>)>>,
    /// How many of these records have a time.
    delayed_behind_keys: i64,
}

impl Backlog {
    /// Adds records that were just read from the log.
    pub fn add(&mut self, run: Run, due: Option<Timestamp>) {
        if let Some(Entry::Occupied(mut behind)) = run.key.map(|key| self.keys.entry(key)) {
            self.delayed_behind_keys += i64::from(due.is_some());
            return behind.get_mut().push_back((run, due));
        }
        self.take_key(run);
        self.put_back(run, due);
    }

    /// Makes later records of its key wait for this one. Returns `false` if they already wait for another.
    pub fn take_key(&mut self, run: Run) -> bool {
        let Some(Entry::Vacant(key)) = run.key.map(|key| self.keys.entry(key)) else {
            return false;
        };
        key.insert(VecDeque::new());
        true
    }

    /// Adds records that need not wait for their key.
    pub fn put_back(&mut self, run: Run, due: Option<Timestamp>) {
        match due {
            Some(due) if run.deliveries == 0 => self.calendar.add(run, due),
            Some(due) => self.timed.push(Reverse((due, run))),
            None => self.ready.push(Reverse(run)),
        }
    }

    /// These records are finished, so the next of their key has its turn.
    pub fn free_key(&mut self, run: Run) {
        let Some(key) = run.key else { return };
        match self.keys.get_mut(&key).and_then(VecDeque::pop_front) {
            Some((next, due)) => {
                self.delayed_behind_keys -= i64::from(due.is_some());
                self.put_back(next, due);
            }
            None => drop(self.keys.remove(&key)),
        }
    }

    /// The records to deliver next, to a member that wants this many.
    pub fn peek(&mut self, now: Timestamp, wanted: i64) -> Option<Run> {
        if self
            .due
            .peek()
            .is_some_and(|Reverse((_, time))| *time > now)
        {
            // The clock was set back.
            self.timed.extend(
                self.due
                    .drain()
                    .map(|Reverse((run, time))| Reverse((time, run))),
            );
        }
        let mut missing = if self.due.is_empty() { wanted } else { 0 };
        while missing > 0 && self.next_due().is_some_and(|time| time <= now) {
            if self.calendar.earliest() == self.next_due() {
                self.timed
                    .extend(self.calendar.take_earliest().into_iter().map(Reverse));
                continue;
            }
            let Reverse((time, run)) = self.timed.pop()?;
            self.due.push(Reverse((run, time)));
            missing -= run.len();
        }
        let due = self.due.peek().map(|Reverse((run, _))| *run);
        due.or(self.ready.peek().map(|Reverse(run)| *run))
    }

    /// Removes at most this many of the records that [`Self::peek`] has returned.
    pub fn take(&mut self, count: i64) -> Option<Run> {
        if let Some(Reverse((mut run, time))) = self.due.pop() {
            self.due
                .extend(run.split_off(count).map(|rest| Reverse((rest, time))));
            return Some(run);
        }
        let Reverse(mut run) = self.ready.pop()?;
        self.ready.extend(run.split_off(count).map(Reverse));
        Some(run)
    }

    /// The delayed records that don't count as pending, so that the leader reads past them.
    pub fn set_aside(&self) -> i64 {
        self.calendar.records + self.delayed_behind_keys.min(DELAYED_BEHIND_KEYS_MAX)
    }

    pub fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// No waiting record is due before this.
    pub fn next_due(&self) -> Option<Timestamp> {
        let timed = self.timed.peek().map(|Reverse((time, _))| *time);
        timed.into_iter().chain(self.calendar.earliest()).min()
    }

    /// Counts the records that no member could get now.
    pub fn delayed(&self, now: Timestamp) -> i64 {
        let early = self.timed.iter().filter(|Reverse((time, _))| *time > now);
        let behind_keys = self.keys.values().map(|behind| behind.len() as i64);
        early
            .map(|Reverse((_, run))| run.len())
            .chain(behind_keys)
            .chain([self.calendar.after(now)])
            .sum()
    }
}
