//! Tells a busy node from a slow one.
//!
//! When producers write as fast as they can, their backlog queues at the slowest replica, even if that is only a little
//! slower than the others. Its delay then looks like that of a sick node. But a sick node is late with a load that it has
//! handled quickly before, or its throughput collapses.

use std::collections::VecDeque;

use super::FACTOR;
use klamm_model::Uptime;

/// The time over which a rate is measured.
const WINDOW_MS: i64 = 2_000;
/// Any healthy node stores this many bytes a second without a backlog.
const LIGHT_LOAD: u64 = 16 << 20;

/// A node's writes. Rates are in bytes a second.
#[derive(Debug, Default)]
pub(super) struct Workload {
    /// The total of written bytes at recent times.
    totals: VecDeque<(Uptime, u64)>,
    rate: u64,
    peak_rate: u64,
    /// The highest rate during which all replicas were quick.
    proven_rate: u64,
    calm_since: Option<Uptime>,
}

impl Workload {
    /// `is_calm` tells whether all replicas in the cluster are quick.
    pub fn observe(&mut self, written_bytes: Option<u64>, is_calm: bool, now: Uptime) {
        self.calm_since = is_calm.then(|| self.calm_since.unwrap_or(now));
        let Some(written_bytes) = written_bytes else {
            return;
        };
        self.totals.push_back((now, written_bytes));
        while (self.totals.get(1)).is_some_and(|(time, _)| now - *time >= WINDOW_MS) {
            self.totals.pop_front();
        }
        let (since, earlier_bytes) = self.totals[0];
        let elapsed_ms = (now - since).max(WINDOW_MS).unsigned_abs();
        self.rate = written_bytes.saturating_sub(earlier_bytes) * 1_000 / elapsed_ms;
        self.peak_rate = self.peak_rate.max(self.rate);
        if self.calm_since.is_some_and(|calm| calm <= since) {
            self.proven_rate = self.proven_rate.max(self.rate);
        }
    }

    /// Whether its load explains a delay.
    pub fn is_heavy(&self) -> bool {
        self.rate > LIGHT_LOAD.max(self.proven_rate + self.proven_rate / 4)
            && self.rate > self.peak_rate / FACTOR.unsigned_abs()
    }
}
