//! The damage that is known on this node, and how far its repair has come. A restarted node finds it again.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use klamm_model::{Offset, PartitionId, Timestamp, lock};
use klamm_protocol::describe_integrity::{DAMAGED, DIVERGED};
use klamm_storage::log::Patch;

/// The pause between two examinations of a log doubles within these limits.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The pause after a fruitless examination is at least this many times its duration.
const REST_FACTOR: u32 = 10;

/// The findings of one node.
#[derive(Default)]
pub struct Findings(Mutex<State>);

#[derive(Default)]
struct State {
    damaged: BTreeMap<PartitionId, Damage>,
    /// Where replicas differed when this node last compared them, and how.
    diverged: BTreeMap<PartitionId, (Offset, String)>,
    totals: Totals,
}

/// What a node has found and done since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// Logs that are damaged now.
    pub damaged_logs: usize,
    /// Partitions whose replicas differed when this node last compared them.
    pub diverged_partitions: usize,
    /// Ranges that were copied from other replicas.
    pub repaired_ranges: u64,
    /// Logs that were moved to the quarantine as a whole.
    pub replaced_logs: u64,
    /// What the scrubber has read.
    pub scrubbed_bytes: u64,
    /// When it last finished all logs.
    pub scrubbed_at: Option<Timestamp>,
}

/// What is to be done when a log is next opened.
#[derive(Default)]
pub(crate) struct Repair {
    pub patches: Vec<Patch>,
    /// No replica has filled a hole that a power loss may have left.
    pub may_cut: bool,
}

pub(super) struct Damage {
    pub text: String,
    pub since: Instant,
    pub repair: Repair,
    /// Where the last valid batch ends, once the log was examined.
    pub valid_end: Option<Offset>,
    /// How often the log was opened again without any gap being filled.
    pub failed_repairs: u32,
    /// Whether the failure to repair it has been logged.
    pub is_reported: bool,
    pause: Duration,
}

impl Damage {
    /// `wasted` is the duration of a fruitless examination.
    pub fn back_off(&mut self, wasted: Duration) {
        self.pause = (2 * self.pause)
            .clamp(PAUSE_MIN, PAUSE_MAX)
            .max(REST_FACTOR * wasted);
    }
}

impl Findings {
    /// Records that a log seems damaged. That lasts until an examination finds it intact, or it is replaced.
    pub(crate) fn suspect(&self, id: PartitionId, text: String) {
        lock(&self.0).damaged.entry(id).or_insert_with(|| Damage {
            text,
            since: Instant::now(),
            repair: Repair::default(),
            valid_end: None,
            failed_repairs: 0,
            is_reported: false,
            pause: Duration::ZERO,
        });
    }

    pub(super) fn update<T>(
        &self,
        id: PartitionId,
        change: impl FnOnce(&mut Damage) -> T,
    ) -> Option<T> {
        lock(&self.0).damaged.get_mut(&id).map(change)
    }

    pub(super) fn clear(&self, id: PartitionId) {
        lock(&self.0).damaged.remove(&id);
    }

    pub(crate) fn is_damaged(&self, id: PartitionId) -> bool {
        lock(&self.0).damaged.contains_key(&id)
    }

    /// Where the last valid batch of a damaged log ends. `None` until it was examined.
    pub(crate) fn valid_end(&self, id: PartitionId) -> Option<Offset> {
        self.update(id, |it| it.valid_end)?
    }

    pub(crate) fn damaged(&self) -> Vec<PartitionId> {
        lock(&self.0).damaged.keys().copied().collect()
    }

    /// Forgets the partitions that have left this node.
    pub(crate) fn retain(&self, is_here: impl Fn(&PartitionId) -> bool) {
        let mut state = lock(&self.0);
        state.damaged.retain(|id, _| is_here(id));
        state.diverged.retain(|id, _| is_here(id));
    }

    /// How long to wait before the log's next examination.
    pub(crate) fn pause_of(&self, id: PartitionId) -> Duration {
        self.update(id, |it| it.pause).unwrap_or_default()
    }

    pub(crate) fn take_repair(&self, id: PartitionId) -> Repair {
        self.update(id, |it| std::mem::take(&mut it.repair))
            .unwrap_or_default()
    }

    pub(crate) fn record_repair(&self, id: PartitionId) {
        self.update(id, |it| (it.failed_repairs, it.pause) = (0, Duration::ZERO));
        self.count(|totals| totals.repaired_ranges += 1);
    }

    pub(crate) fn record_replacement(&self, id: PartitionId) {
        self.clear(id);
        self.count(|totals| totals.replaced_logs += 1);
    }

    /// Records the outcome of comparing the replicas from `from` on. It replaces an earlier one from there on.
    pub(super) fn record_comparison(
        &self,
        id: PartitionId,
        from: Offset,
        difference: Option<String>,
    ) {
        let diverged = &mut lock(&self.0).diverged;
        if diverged.get(&id).is_none_or(|(known, _)| *known >= from) {
            match difference {
                Some(text) => diverged.insert(id, (from, text)),
                None => diverged.remove(&id),
            };
        }
    }

    pub(super) fn count(&self, change: impl FnOnce(&mut Totals)) {
        change(&mut lock(&self.0).totals);
    }

    pub(super) fn totals(&self) -> Totals {
        let state = lock(&self.0);
        Totals {
            damaged_logs: state.damaged.len(),
            diverged_partitions: state.diverged.len(),
            ..state.totals
        }
    }

    /// The first findings, each with its kind and text.
    pub(super) fn list(&self, count_max: usize) -> Vec<(PartitionId, &'static str, String)> {
        let state = lock(&self.0);
        let diverged = state
            .diverged
            .iter()
            .map(|(id, (_, text))| (*id, DIVERGED, text.clone()));
        let damaged = state
            .damaged
            .iter()
            .map(|(id, it)| (*id, DAMAGED, it.text.clone()));
        diverged.chain(damaged).take(count_max).collect()
    }
}
