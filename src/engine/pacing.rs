//! Decides when a connection lets a producer's requests gather before it reads them (ADR 0003).
//!
//! On a fast disk nearly each small request gets a wake-up, a read, a write and a sync of its own. A producer that sends without
//! waiting for its answers loses nothing if several requests share all of those.
//!
//! It does lose if a pause fills its *window*: the number of requests that it may have unanswered. So a pause needs half of the
//! window to be free. If one fills it anyway, the connection does without pauses for a while, and for twice as long each time.
//! The window is taken to be the most requests that were unanswered, until the producer repeatedly stops short of that.

/// How many reads follow each other without a pause after one has filled the window.
const UNPACED_READS_MIN: u32 = 8;
const UNPACED_READS_MAX: u32 = 4096;
/// After this many stops, the window is taken to have shrunk.
const STOPS_MAX: u32 = 32;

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
    /// In about a millisecond, or when much has arrived.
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
    /// The number of unanswered requests at which it has last sent no more.
    stopped_at: usize,
    /// How often it has stopped since it last went further than that.
    stops: u32,
    unpaced_reads: u32,
    /// What `unpaced_reads` was last set to. It falls with each pause that leaves room in the window.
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
        if !has_sent_more() {
            (self.stopped_at, self.stops) = (possible_window, self.stops + 1);
        } else if possible_window >= self.stopped_at {
            self.stops = 0;
        }
        if self.stops == STOPS_MAX {
            (self.window, self.stops) = (possible_window, 0);
        }
    }
}

#[cfg(test)]
mod tests;
