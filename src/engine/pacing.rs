//! Decides when a connection lets a producer's requests gather before it reads them (ADR 0003).
//!
//! On a fast disk nearly each small request gets a wake-up, a read, a write and a sync of its own. A producer that sends without
//! waiting for its answers loses nothing if several requests share all of those.
//!
//! It does lose if a pause makes it wait for answers. There are two signs of that, after which the connection does without pauses
//! for a while:
//!
//! - A pause fills the producer's *window*: the most requests that it has had unanswered. A pause begins only while half of the
//!   window is free.
//! - After many pauses, the producer sends nothing more until it gets an answer. Then it flushes often, or its window has shrunk.

/// How many reads follow each other without a pause after such a sign.
const UNPACED_READS_MIN: u32 = 8;
const UNPACED_READS_MAX: u32 = 4096;
/// A stop outweighs this many times that the producer goes on. The second sign takes 16 stops in a row, or more in a mixture.
const STOP_WEIGHT: u32 = 3;
const DOUBT_MAX: u32 = 16 * STOP_WEIGHT;

/// What the requests of a read wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// All wait for a sync, which takes about as long as a pause.
    Patient,
    /// Some are answered sooner, so their client would notice a pause.
    Prompt,
}

/// When a connection reads again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NextRead {
    /// As soon as anything arrives.
    #[default]
    AtOnce,
    /// In one or two milliseconds, or when much has arrived.
    AfterPause,
}

/// Follows the Produce requests of one connection.
#[derive(Debug, Default)]
pub struct ReadPacer {
    next_read: NextRead,
    unanswered: usize,
    window: usize,
    /// How many were unanswered after the last pause, until it is known whether the producer could have sent more.
    possible_window: Option<usize>,
    /// Rises each time that it couldn't, and falls each time that it could.
    doubt: u32,
    unpaced_reads: u32,
    /// The unpaced reads after a full window. It doubles with each, and falls with each pause that leaves room.
    penalty: u32,
}

impl ReadPacer {
    /// A Produce request has arrived.
    pub fn produce_arrived(&mut self) {
        self.unanswered += 1;
        self.window = self.window.max(self.unanswered);
    }

    /// How many Produce requests have arrived and aren't finished.
    pub fn unanswered(&self) -> usize {
        self.unanswered
    }

    /// All requests of a read have arrived.
    pub fn read_ended(&mut self, urgency: Urgency) -> NextRead {
        self.check_window(|| true);
        if self.next_read == NextRead::AfterPause {
            self.judge_pause();
        }
        self.unpaced_reads = self.unpaced_reads.saturating_sub(1);
        let has_room = self.unanswered > 1 && 2 * self.unanswered < self.window;
        self.next_read = match has_room && urgency == Urgency::Patient && self.unpaced_reads == 0 {
            true => NextRead::AfterPause,
            false => NextRead::AtOnce,
        };
        self.next_read
    }

    /// A Produce request is about to be answered. `has_sent_more` tells whether there are unread requests.
    pub fn produce_finished(&mut self, has_sent_more: impl FnOnce() -> bool) {
        self.check_window(has_sent_more);
        self.unanswered -= 1;
    }

    fn judge_pause(&mut self) {
        if self.unanswered == self.window {
            self.penalty = (2 * self.penalty + UNPACED_READS_MIN).min(UNPACED_READS_MAX);
            self.unpaced_reads = self.penalty;
        } else {
            // It falls slowly, so that it still grows if only every other pause fills the window.
            self.penalty = self.penalty * 7 / 8;
            self.possible_window = Some(self.unanswered);
        }
    }

    /// A producer that sends more before it gets an answer had room in its window.
    fn check_window(&mut self, has_sent_more: impl FnOnce() -> bool) {
        let Some(possible_window) = self.possible_window.take() else {
            return;
        };
        self.doubt = match has_sent_more() {
            true => self.doubt.saturating_sub(1),
            false => self.doubt + STOP_WEIGHT,
        };
        if self.doubt >= DOUBT_MAX {
            (self.window, self.doubt) = (possible_window, 0);
            self.unpaced_reads = UNPACED_READS_MAX;
        }
    }
}

#[cfg(test)]
mod tests;
