//! The model of a node's machine: a disk with a queue, its links and its CPU.

use klamm_harness::rng::Rng;

use super::cluster::STEP_MS;

/// A healthy machine stalls for up to this long.
const STALL_MS_MAX: usize = 700;
/// About every half minute.
const STEPS_BETWEEN_STALLS: usize = 3_000;

/// Each has a delay in milliseconds.
#[derive(Clone, Copy, Debug)]
pub enum Sickness {
    SlowSyncs(i64),
    SlowLinks(i64),
    /// Lost packets stall its links about once a second.
    LossyLinks(i64),
    Starved(i64),
    /// Records wait in its mailboxes, which no other measurement shows.
    Backlog(i64),
}

pub struct Machine {
    pub sickness: Option<Sickness>,
    pub written_bytes: u64,
    /// How often its disk has stalled while it was healthy.
    pub stalls: usize,
    /// Between 200 and 400 MB/s.
    bytes_per_ms: f64,
    queued_until: f64,
    /// How much longer its links wait for a lost packet.
    link_stall_ms: i64,
}

impl Machine {
    pub fn new(random: &mut Rng) -> Machine {
        Machine {
            sickness: None,
            written_bytes: 0,
            stalls: 0,
            bytes_per_ms: (200_000 + random.below(200_000)) as f64,
            queued_until: 0.0,
            link_stall_ms: 0,
        }
    }

    pub fn step(&mut self, now: i64, random: &mut Rng) {
        self.queued_until = self.queued_until.max(now as f64);
        if random.one_in(STEPS_BETWEEN_STALLS) {
            self.queued_until += random.below(STALL_MS_MAX) as f64;
            self.stalls += usize::from(self.sickness.is_none());
        }
        self.link_stall_ms = match self.sickness {
            Some(Sickness::LossyLinks(delay_ms)) if random.one_in(100) => delay_ms,
            _ => (self.link_stall_ms - STEP_MS).max(0),
        };
    }

    /// Returns how long it takes until the bytes are synced.
    pub fn store(&mut self, bytes: u64, now: i64) -> i64 {
        self.written_bytes += bytes;
        self.queued_until += bytes as f64 / self.bytes_per_ms;
        let backlog_ms = match self.sickness {
            Some(Sickness::Backlog(delay_ms)) => delay_ms,
            _ => 0,
        };
        self.sync_ms(now) + self.pause_ms() + backlog_ms
    }

    pub fn sync_ms(&self, now: i64) -> i64 {
        let delay_ms = match self.sickness {
            Some(Sickness::SlowSyncs(delay_ms)) => delay_ms,
            _ => 2,
        };
        self.queued_until as i64 - now + delay_ms
    }

    pub fn pause_ms(&self) -> i64 {
        match self.sickness {
            Some(Sickness::Starved(delay_ms)) => delay_ms,
            _ => 0,
        }
    }

    /// What its links add to a round trip.
    pub fn link_ms(&self) -> i64 {
        match self.sickness {
            Some(Sickness::SlowLinks(delay_ms)) => delay_ms,
            _ => 1 + self.link_stall_ms,
        }
    }
}
