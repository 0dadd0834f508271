//! The records of a share-partition that members hold.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::backlog::Run;
use klamm_model::{Offset, Uptime};

/// A member's session on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// Unique, even if another user claims the same member id.
    pub session: u64,
    /// The member's id.
    pub member: Arc<str>,
}

#[derive(Clone)]
pub(super) struct Lock {
    pub run: Run,
    pub holder: Holder,
    pub until: Uptime,
}

#[derive(Default)]
pub(super) struct Locks {
    by_offset: BTreeMap<Offset, Lock>,
    /// The number of locked records.
    pub records: i64,
    /// No lock expires before this.
    pub next_expiry: Option<Uptime>,
}

impl Locks {
    pub fn insert(&mut self, lock: Lock) {
        self.records += lock.run.len();
        self.next_expiry = Some(self.next_expiry.unwrap_or(Uptime::NEVER).min(lock.until));
        self.by_offset.insert(lock.run.first, lock);
    }

    pub fn first(&self) -> Option<&Lock> {
        self.by_offset.values().next()
    }

    /// The first of these offsets that the member doesn't hold.
    pub fn first_not_held(&self, holder: &Holder, mut offsets: Range<Offset>) -> Option<Offset> {
        while !offsets.is_empty() {
            match self.by_offset.range(..=offsets.start).next_back() {
                Some((_, it)) if it.holder == *holder && it.run.offsets().end > offsets.start => {
                    offsets.start = it.run.offsets().end
                }
                _ => return Some(offsets.start),
            }
        }
        None
    }

    pub fn remove(&mut self, offsets: Range<Offset>) -> Vec<Run> {
        self.split_at(offsets.start);
        self.split_at(offsets.end);
        let runs = Vec::from_iter(self.by_offset.range(offsets).map(|(_, it)| it.run));
        self.forget(&runs);
        runs
    }

    pub fn remove_if(&mut self, is_over: impl Fn(&Lock) -> bool) -> Vec<Run> {
        let runs = Vec::from_iter(
            self.by_offset
                .values()
                .filter(|it| is_over(it))
                .map(|it| it.run),
        );
        self.forget(&runs);
        self.next_expiry = self.by_offset.values().map(|it| it.until).min();
        runs
    }

    fn forget(&mut self, runs: &[Run]) {
        for run in runs {
            self.by_offset.remove(&run.first);
            self.records -= run.len();
        }
    }

    fn split_at(&mut self, offset: Offset) {
        let Some((first, lock)) = self.by_offset.range_mut(..offset).next_back() else {
            return;
        };
        if let Some(run) = lock.run.split_off(offset - *first) {
            let rest = Lock {
                run,
                ..lock.clone()
            };
            self.by_offset.insert(offset, rest);
        }
    }
}
