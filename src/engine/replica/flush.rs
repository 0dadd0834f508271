//! How much of a log may be unsynced under [`CommitRule::Written`](super::CommitRule::Written).
//!
//! Each replica applies the limits to itself, so a leader never waits for a sync that its follower doesn't intend.

use klamm_model::Offset;

/// A topic's `flush.messages` and `flush.ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlushLimits {
    /// The number of unsynced records at which a sync is due.
    pub messages: i64,
    /// The time after a write at which a sync is due.
    pub ms: i64,
}

impl FlushLimits {
    /// The defaults.
    pub const NONE: FlushLimits = FlushLimits {
        messages: i64::MAX,
        ms: i64::MAX,
    };

    /// Whether the records between these offsets must be synced at once.
    pub fn is_sync_due(self, synced: Offset, written: Offset) -> bool {
        written > synced && (self.ms == 0 || written.0 - synced.0 >= self.messages)
    }

    /// The offset up to which a replica's records count as written. Those whose sync is due don't.
    pub fn written(self, synced: Offset, written: Offset) -> Offset {
        match self.is_sync_due(synced, written) {
            true => synced,
            false => written,
        }
    }
}
