//! [`Agenda`]: finds the first key of a section that is sorted by time.
//!
//! Operators ask for it at every record, and a range on disk would have to skip the tombstones of all that has expired. So the
//! first few keys are kept at hand.

use std::collections::BTreeSet;

use super::{Cache, Key, Section};
use crate::Result;

const UPCOMING_MAX: usize = 256;

pub struct Agenda {
    section: Section,
    /// All keys of the section before `rest`, and some that have been removed since.
    upcoming: BTreeSet<Key>,
    /// `None` if there are no other keys.
    rest: Option<Key>,
}

impl Agenda {
    pub fn new(section: Section) -> Agenda {
        Agenda {
            section,
            upcoming: BTreeSet::new(),
            rest: Some(Key::new(section)),
        }
    }

    /// To be called with each new key of the store.
    pub fn add(&mut self, key: &Key) {
        if key[0] == self.section as u8 && self.rest.as_ref().is_none_or(|rest| key < rest) {
            self.insert(key.clone());
        }
    }

    fn insert(&mut self, key: Key) {
        self.upcoming.insert(key);
        if self.upcoming.len() > UPCOMING_MAX {
            self.rest = self.upcoming.pop_last();
        }
    }

    /// Reads the next keys, unless some are at hand.
    pub fn refill(&mut self, cache: &mut Cache) -> Result {
        if let Some(rest) = self.rest.take_if(|_| self.upcoming.is_empty()) {
            let entries = cache.range(&rest, &Key::after(self.section));
            for entry in entries.take(UPCOMING_MAX + 1) {
                self.insert(entry?.0);
            }
        }
        Ok(())
    }

    /// The first key, if its time is at most `until`.
    pub fn first(&mut self, cache: &mut Cache, until: i64) -> Result<Option<Key>> {
        loop {
            self.refill(cache)?;
            let Some(first) = self
                .upcoming
                .first()
                .filter(|key| key.split_time().0 <= until)
            else {
                return Ok(None);
            };
            let slot = cache.load(first)?;
            if cache.value(slot).is_some() {
                return Ok(Some(first.clone()));
            }
            self.upcoming.pop_first();
        }
    }
}
