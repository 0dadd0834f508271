//! Tells a group that has stopped from one that is between two commits. The broker sees only the commits.

use super::{Cause, Diagnosis, Evidence};
use crate::units::age;
use klamm_client::PartitionLag;
use klamm_protocol::describe_group_history::LagSample;

/// The defaults of Kafka Streams, and of Connect's sinks.
const USUAL_INTERVAL_MS: u64 = 30_000;
const LONG_INTERVAL_MS: u64 = 60_000;
/// The commits from which a longer interval is learned.
const RECENT_COMMITS: usize = 3;
const SAMPLE_INTERVAL_MS: u64 = 5000;
/// Rates need this many samples, and use at most that many unless commits are rare.
const RATE_SAMPLES_MIN: usize = 3;
const RATE_SAMPLES_MAX: usize = 12;

impl Evidence<'_> {
    /// Applies if each partition was up to date at its last commit, and the next one isn't overdue.
    pub(super) fn between_commits(&self) -> Option<Diagnosis> {
        let (stall_ms, blur_ms) = (self.stall_ms(), self.blur_ms());
        let is_waiting = |partition: &PartitionLag| {
            let known = self.sampled(partition).zip(self.delay(partition));
            known.is_some_and(|(it, delay)| {
                it.stalled_ms < stall_ms && delay.as_millis() as u64 <= it.stalled_ms + blur_ms
            })
        };
        let limit = age(stall_ms as i64);
        self.late().all(is_waiting).then(|| {
            self.missing_commits().unwrap_or_else(|| Diagnosis {
                cause: Cause::KeepingUp,
                summary: "The group is keeping up, as of its last commit.".into(),
                evidence: vec![
                    self.total(),
                    format!("It counts as stalled after {limit} without a commit."),
                ],
                remedy: None,
            })
        })
    }

    /// How long an offset may stay the same: half as long again as records have waited for the recent commits.
    pub(super) fn stall_ms(&self) -> u64 {
        let blur_ms = self.blur_ms();
        let waits = self.samples.windows(2).rev().filter_map(|pair| {
            let (before, after) = (pair[0].behind_ms, pair[1].behind_ms);
            // Members that commit at different times never catch up together, and neither does a slow group.
            let has_caught_up = after <= blur_ms || before <= LONG_INTERVAL_MS;
            (pair[1].consumed > 0.0 && has_caught_up).then_some(before)
        });
        waits.take(RECENT_COMMITS).fold(USUAL_INTERVAL_MS, u64::max) * 3 / 2
    }

    /// A sample notices a record late, is itself old, and the record takes time to process.
    fn blur_ms(&self) -> u64 {
        let interval_ms = self
            .samples
            .last_chunk()
            .map_or(0, |[a, b]| (b.time - a.time) as u64);
        3 * interval_ms.max(SAMPLE_INTERVAL_MS)
    }

    /// The samples of this time before the last one.
    pub(super) fn recent(&self, span_ms: u64) -> &[LagSample] {
        let start = self
            .samples
            .last()
            .map_or(0, |it| it.time.0 - span_ms as i64);
        &self.samples[self.samples.partition_point(|it| it.time.0 <= start)..]
    }

    /// Whether consumers that aren't members have committed lately. A single commit may be a reset.
    pub(super) fn is_committing(&self) -> bool {
        let commits = |span_ms| {
            let since_members = self
                .recent(span_ms)
                .iter()
                .rev()
                .take_while(|it| !it.has_rebalanced);
            since_members.filter(|it| it.consumed > 0.0).count()
        };
        commits(self.stall_ms()) > 0 && commits(3 * self.stall_ms()) > 1
    }

    /// The offsets that were produced and consumed per second in about the last minute. While the group commits, they
    /// are measured from one commit to another.
    pub(super) fn rates(&self) -> Option<(f64, f64)> {
        let last_commit = |samples: &[LagSample]| {
            samples
                .iter()
                .rposition(|it| it.consumed > 0.0)
                .map(|it| it + 1)
        };
        let all = self.recent(4 * self.stall_ms());
        let end = last_commit(all)
            .filter(|_| self.is_committing())
            .unwrap_or(all.len());
        let start = end.saturating_sub(RATE_SAMPLES_MAX);
        let used = &all[last_commit(&all[..start]).unwrap_or(start)..end];
        let mean =
            |rate: fn(&LagSample) -> f64| used.iter().map(rate).sum::<f64>() / used.len() as f64;
        (used.len() >= RATE_SAMPLES_MIN).then(|| (mean(|it| it.produced), mean(|it| it.consumed)))
    }
}
