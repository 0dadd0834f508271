//! Decides when a sync may wait for more appends (ADR 0003).
//!
//! On a fast disk nearly each small request gets a sync of its own, which costs more CPU time than the rest of the request.
//! A producer that sends without waiting for its answers loses nothing if several of its requests share a sync.
//!
//! Each connection's [`Pipeline`] guesses whether its producer can send more. A log's [`SyncPacer`] checks that guess: a pause
//! is meant to be ended by an append. If a timer has to end it, the log does without pauses for a while, and for twice as
//! long each time.

use std::time::Duration;

use klamm_model::Uptime;

/// While appends keep coming, the next sync waits until the clock has advanced by this much.
const INTERVAL_MS: i64 = 1;
/// When to give up waiting for the next append. A timer may take a millisecond longer.
pub const PAUSE_MAX: Duration = Duration::from_millis(2);
/// How many syncs begin without a pause after a timeout.
const UNPACED_SYNCS_MIN: u32 = 4;
const UNPACED_SYNCS_MAX: u32 = 1024;

/// How soon an append needs its sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Its producer will probably send more before it needs the answer.
    Pipelined,
    /// Its producer may send nothing until it has the answer.
    Awaited,
}

/// The Produce requests of one connection.
#[derive(Debug, Default)]
pub struct Pipeline {
    unanswered: usize,
    /// The most that were ever unanswered. The producer's window is at least this large.
    deepest: usize,
    /// How many were unanswered when the last request had arrived.
    last_depth: usize,
}

impl Pipeline {
    /// A request has arrived. It may wait while most of the window is free, so that the producer can still send during the sync.
    pub fn arrived(&mut self) -> Urgency {
        self.unanswered += 1;
        self.deepest = self.deepest.max(self.unanswered);
        // The previous request counts too, since a sync answers all requests together.
        let previous_depth = std::mem::replace(&mut self.last_depth, self.unanswered);
        let overlaps = previous_depth.max(self.unanswered) > 1;
        match overlaps && 2 * self.unanswered < self.deepest {
            true => Urgency::Pipelined,
            false => Urgency::Awaited,
        }
    }

    /// A request is finished.
    pub fn answered(&mut self) {
        self.unanswered -= 1;
    }
}

/// Paces the syncs of one log.
#[derive(Debug, Default)]
pub struct SyncPacer {
    /// Until when the next sync may wait.
    next_start: Option<Uptime>,
    /// The highest urgency of the appends since the last sync began.
    urgency: Option<Urgency>,
    /// How many more syncs begin without a pause.
    unpaced_syncs: u32,
    /// What `unpaced_syncs` was last set to. It falls with each pause that an append ends.
    penalty: u32,
}

/// Why a sync begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncCause {
    /// There was no pause.
    Unpaced,
    /// An append has ended a pause.
    PauseEnded,
    /// A pause has lasted for [`PAUSE_MAX`].
    PauseTimedOut,
}

impl SyncPacer {
    /// The next sync will cover another append.
    pub fn appended(&mut self, urgency: Urgency) {
        self.urgency = self.urgency.max(Some(urgency));
    }

    /// Whether the next sync should wait for another append, for at most [`PAUSE_MAX`]. Most answers don't depend on the time.
    pub fn pauses(&self, now: impl FnOnce() -> Uptime) -> bool {
        self.urgency == Some(Urgency::Pipelined)
            && self.unpaced_syncs == 0
            && Some(now()) < self.next_start
    }

    /// A sync begins, which covers all appends so far.
    pub fn sync_began(&mut self, cause: SyncCause, now: Uptime) {
        (self.next_start, self.urgency) = (Some(now + INTERVAL_MS), None);
        match cause {
            SyncCause::Unpaced => self.unpaced_syncs = self.unpaced_syncs.saturating_sub(1),
            // It falls slowly, so that it still grows if only every other pause times out.
            SyncCause::PauseEnded => self.penalty = self.penalty * 7 / 8,
            SyncCause::PauseTimedOut => {
                self.penalty = (2 * self.penalty + UNPACED_SYNCS_MIN).min(UNPACED_SYNCS_MAX);
                self.unpaced_syncs = self.penalty;
            }
        }
    }
}

#[cfg(test)]
mod tests;
