//! [`Backlog`]: decides how long a deletion waits for the upload of the records that it removes.
//!
//! It waits for as long as uploads work. Otherwise it goes ahead, since deleting is how an operator frees a full disk, and a
//! restore then names the gap.

use std::ops::Range;

use klamm_model::{LeaderEpoch, Offset};
use serde::{Deserialize, Serialize};

/// How long a deletion waits for an open transaction, a failing store or a missing leader.
pub const SAVE_GRACE_MS: i64 = 3_000;

/// What a leader has, and the bucket lacks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Backlog {
    /// The leader's.
    pub epoch: LeaderEpoch,
    /// From the log's start to its end.
    pub offsets: Range<Offset>,
    /// Uploads stop here for now.
    pub stable_end: Offset,
    /// The first offset that the bucket may lack.
    pub saved_end: Offset,
    /// Whether the leader works on it.
    pub uploads: Uploads,
}

/// The state of a partition's uploads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Uploads {
    /// The last request has succeeded.
    Working,
    /// All have failed for so many milliseconds.
    FailingFor(i64),
    /// The partition is neither tiered nor backed up.
    Off,
}

impl Backlog {
    /// For a deletion of the records below `goal`, which has already waited for this long.
    pub fn is_worth_waiting(&self, goal: Offset, waited_ms: i64) -> bool {
        let saved_end = self.saved_end.max(self.offsets.start);
        let is_lacking = saved_end < goal.min(self.offsets.end);
        match self.uploads {
            Uploads::Off => false,
            Uploads::Working if saved_end < self.stable_end => is_lacking,
            Uploads::Working => is_lacking && waited_ms < SAVE_GRACE_MS,
            Uploads::FailingFor(ms) => is_lacking && ms < SAVE_GRACE_MS,
        }
    }
}
