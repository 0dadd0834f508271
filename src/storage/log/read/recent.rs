//! Remembers a log's latest verifications, so that consumers who replay it together need each only once (ADR 0057).

use std::collections::VecDeque;
use std::time::Instant;

use super::chunks::Chunks;
use super::{OffsetPosition, ReadBounds};
use crate::fs::VERIFIED_FOR;
use klamm_model::{Offset, Timestamp};

/// With the usual size of a fetch, consumers may be this many MiB apart.
const VERIFICATIONS_MAX: usize = 64;

/// Verifications with equal keys have the same result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub bounds: ReadBounds,
    /// When the segment's file was last written, by whichever program.
    pub modified: Timestamp,
}

/// The batches that a verification has found valid.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// The first batch to serve, and the batch after those that are verified.
    pub first: OffsetPosition,
    pub next: OffsetPosition,
    /// What was read from `first` on.
    pub chunks: Chunks,
}

/// The most recently used is last.
#[derive(Debug, Default)]
pub(super) struct RecentVerifications(VecDeque<Entry>);

#[derive(Debug)]
struct Entry {
    key: Key,
    result: Progress,
    /// When the verified pages were last known to be in the page cache.
    confirmed_at: Instant,
}

impl RecentVerifications {
    pub fn record(&mut self, key: Key, result: Progress, confirmed_at: Instant) {
        let is_fresh = |entry: &Entry| confirmed_at < entry.confirmed_at + VERIFIED_FOR;
        self.0.retain(|entry| entry.key != key && is_fresh(entry));
        if self.0.len() == VERIFICATIONS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Entry {
            key,
            result,
            confirmed_at,
        });
    }

    /// The caller has to check that the pages are still cached.
    pub fn find(&self, key: Key, now: Instant) -> Option<Progress> {
        let entry = self.0.iter().find(|entry| entry.key == key)?;
        (now < entry.confirmed_at + VERIFIED_FOR).then(|| entry.result.clone())
    }

    /// Pages with this offset have left the cache. Read-ahead may bring back the later ones too, which then look as if they had
    /// never left.
    pub fn forget_from(&mut self, offset: Offset) {
        self.0.retain(|entry| entry.result.next.offset <= offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::FirstBatch;

    #[test]
    fn a_verification_lasts_while_it_is_confirmed_often_enough() {
        let key = Key {
            bounds: ReadBounds {
                from: Offset(0),
                upper: Offset(9),
                max_bytes: 1 << 20,
                first: FirstBatch::Always,
            },
            modified: Timestamp(1),
        };
        let start = OffsetPosition::of_segment(Offset(0));
        let result = Progress {
            first: start,
            next: start,
            chunks: Chunks::default(),
        };
        let (mut recent, began) = (RecentVerifications::default(), Instant::now());
        recent.record(key, result.clone(), began);
        assert!(recent.find(key, began + VERIFIED_FOR).is_none());
        recent.record(key, result, began + VERIFIED_FOR / 2);
        assert!(recent.find(key, began + VERIFIED_FOR).is_some());
    }
}
