//! The delayed records of a share-partition, packed by the second in which they are due. A record takes about five bytes here, so
//! the leader can read past millions of them to the records that are due now.

use std::collections::BTreeMap;
use std::iter::from_fn;
use std::num::NonZeroU64;

use super::backlog::Run;
use klamm_model::{Offset, Timestamp};
use klamm_wire::varint;

const SLOT_MS: i64 = 1_000;

/// Has only records that were never delivered.
#[derive(Default)]
pub(super) struct Calendar {
    /// By the time at which they begin.
    slots: BTreeMap<Timestamp, Slot>,
    /// The number of records in all slots.
    pub records: i64,
}

#[derive(Default)]
struct Slot {
    /// Four varints for each run: its distance from the previous run, its length, its time within the slot, and its key.
    packed: Vec<u8>,
    last_offset: Offset,
    records: i64,
}

impl Calendar {
    pub fn add(&mut self, run: Run, due: Timestamp) {
        let within = due.0.rem_euclid(SLOT_MS);
        let slot = self
            .slots
            .entry(Timestamp(due.0.saturating_sub(within)))
            .or_default();
        let key = run.key.map_or(0, |key| key.get() as i64);
        for number in [run.first - slot.last_offset, run.len(), within, key] {
            varint::append(&mut slot.packed, number);
        }
        slot.last_offset = run.first;
        slot.records += run.len();
        self.records += run.len();
    }

    /// No record is due before this.
    pub fn earliest(&self) -> Option<Timestamp> {
        self.slots.keys().next().copied()
    }

    /// Removes the records of the earliest second.
    pub fn take_earliest(&mut self) -> Vec<(Timestamp, Run)> {
        let Some((start, slot)) = self.slots.pop_first() else {
            return Vec::new();
        };
        self.records -= slot.records;
        slot.runs(start).collect()
    }

    /// Counts the records that are due after this time.
    pub fn after(&self, now: Timestamp) -> i64 {
        let count = |(start, slot): (&Timestamp, &Slot)| match *start > now {
            true => slot.records,
            false => slot
                .runs(*start)
                .filter(|(due, _)| *due > now)
                .map(|(_, run)| run.len())
                .sum(),
        };
        self.slots
            .range(Timestamp(now.0 - SLOT_MS)..)
            .map(count)
            .sum()
    }
}

impl Slot {
    fn runs(&self, start: Timestamp) -> impl Iterator<Item = (Timestamp, Run)> + '_ {
        let (mut rest, mut first) = (&self.packed[..], Offset::default());
        from_fn(move || {
            let mut next = || varint::read_i64(&mut rest).ok();
            first = first + next()?;
            let (count, due) = (next()? as u32, Timestamp(start.0 + next()?));
            Some((
                due,
                Run {
                    first,
                    count,
                    deliveries: 0,
                    key: NonZeroU64::new(next()? as u64),
                },
            ))
        })
    }
}
