//! Remembers a log's latest verifications, so that consumers who replay it together need each only once (ADR 0057).

use std::collections::VecDeque;
use std::time::{Instant, SystemTime};

use super::chunks::Chunks;
use super::{OffsetPosition, ReadBounds};
use crate::fs::{FileId, VERIFIED_FOR};

/// A fetch usually reads 1 MiB of a log, so consumers may be 64 MiB apart.
const VERIFICATIONS_MAX: usize = 64;

/// Verifications with equal keys have the same result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub bounds: ReadBounds,
    pub file: FileId,
    /// When the file was last written, by whichever program.
    pub modified: SystemTime,
}

/// The batches that a verification has found valid.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    pub began: Instant,
    /// The first batch to serve, and the first batch that is not verified yet.
    pub first: OffsetPosition,
    pub next: OffsetPosition,
    /// What was read from `first` on.
    pub chunks: Chunks,
}

/// The latest is last.
#[derive(Debug, Default)]
pub(super) struct RecentVerifications(VecDeque<Finished>);

#[derive(Debug)]
struct Finished {
    key: Key,
    result: Progress,
    ended: Instant,
}

impl Finished {
    /// Half of a verification's lifetime is left for sending its batches.
    fn is_fresh(&self, now: Instant) -> bool {
        now < self.result.began + VERIFIED_FOR / 2
    }
}

impl RecentVerifications {
    pub fn record(&mut self, key: Key, result: Progress, ended: Instant) {
        self.0
            .retain(|earlier| earlier.key != key && earlier.is_fresh(ended));
        if self.0.len() == VERIFICATIONS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Finished { key, result, ended });
    }

    /// Also returns when the verification has ended. The caller has to check that its pages have stayed in the cache since.
    pub fn find(&self, key: Key, now: Instant) -> Option<(Progress, Instant)> {
        let found = self.0.iter().find(|earlier| earlier.key == key)?;
        (found.is_fresh(now)).then(|| (found.result.clone(), found.ended))
    }

    pub fn forget_all(&mut self) {
        self.0.clear();
    }
}
