//! One assigned partition: what it needs next, and what it has fetched.

use std::collections::VecDeque;

use tokio::time::Instant;

use super::progress::Progress;
use crate::ClientError;
use crate::consumer::ConsumerConfig;
use crate::consumer::failures::Failures;
use crate::consumer::fetched::Fetched;
use klamm_model::{BrokerId, Offset, TopicId};

/// A partition that is read.
#[derive(Debug)]
pub(super) struct Assigned {
    /// Changes with each seek, so that responses for an earlier position are dropped.
    pub generation: u64,
    /// The next offset to fetch, which is ahead of the position by the fetched records. [`Offset::NONE`] until it
    /// is known.
    pub fetch_from: Offset,
    pub progress: Progress,
    /// The topic that the offsets belong to, once a broker has answered for it. A recreated topic has another id.
    pub topic_id: TopicId,
    /// As of the last fetch.
    pub ends: Option<Ends>,
    pub phase: Phase,
    pub needs: Needs,
    /// The replica that the leader has redirected to, and until when to use it.
    pub preferred_replica: Option<(BrokerId, Instant)>,
    /// The number of the last fetch that returned records. Partitions with the lowest number come first.
    pub last_fetched: u64,
    pub failures: Option<Failures>,
    pub fetched: VecDeque<Fetched>,
    /// Reported after the fetched records.
    pub error: Option<ClientError>,
    /// Whether the partition is in the queue for the next polls.
    pub is_queued: bool,
    /// Whether the application wants no further fetches for now.
    pub is_paused: bool,
}

/// Where a partition ends.
#[derive(Debug, Clone, Copy)]
pub(in crate::consumer) struct Ends {
    pub fetched_at: Instant,
    pub high_watermark: Offset,
    /// The last stable offset for a consumer of committed records, else the high watermark.
    pub readable: Offset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Idle,
    /// The end was reached: only a long poll makes sense.
    AtEnd,
    /// A request is running.
    Requested,
    /// Waits for the next attempt until then.
    Backoff(Instant),
    /// Waits for a seek, after an error that a retry can't fix.
    Halted,
}

/// The data that a partition needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::consumer) enum Needs {
    Records,
    /// Its leader, from metadata newer than this.
    Leader(Instant),
    /// Another offset, as the next one is out of range or unknown.
    Offset,
}

impl Assigned {
    /// The offset of the next record for `poll`.
    pub fn position(&self) -> Offset {
        let requested = self.fetched.front();
        requested.map_or(self.fetch_from, |fetched| fetched.from)
    }

    /// Whether `poll` has returned all that could be read at the last fetch.
    pub fn is_read(&self) -> bool {
        let is_at_end = |ends: Ends| self.position() >= ends.readable;
        self.phase == Phase::Halted || self.ends.is_some_and(is_at_end)
    }

    pub fn preferred_replica_at(&self, now: Instant) -> Option<BrokerId> {
        let preferred_replica = self.preferred_replica.filter(|(_, until)| *until > now);
        preferred_replica.map(|(broker, _)| broker)
    }

    pub fn is_due(&self, now: Instant) -> bool {
        match self.phase {
            _ if self.is_paused => false,
            Phase::Idle | Phase::AtEnd => true,
            Phase::Backoff(until) => until <= now,
            Phase::Requested | Phase::Halted => false,
        }
    }

    /// When to report an error that lasts. Not during a fetch, which may resolve it and has a timeout of its own.
    pub fn report_at(&self, config: &ConsumerConfig) -> Option<Instant> {
        let is_fetching = self.phase == Phase::Requested && self.needs == Needs::Records;
        let failures = self.failures.as_ref().filter(|_| !is_fetching);
        failures?.deadline(config)
    }

    pub fn halt(&mut self) {
        self.phase = Phase::Halted;
        self.failures = None;
    }
}
