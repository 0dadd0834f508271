//! [`BatchTrace`]: when a sampled batch has passed each stage of its partition.

use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Instant;

use klamm_model::{BrokerId, Offset, lock};

/// Shared by the batch's ticket and the request that waits for it.
#[derive(Default)]
pub struct BatchTrace(Mutex<Milestones>);

/// Those that a batch hasn't reached are missing.
#[derive(Clone, Debug, Default)]
pub struct Milestones {
    /// It was checked, and sent to the leader's mailbox.
    pub sent: Option<Instant>,
    /// The leader has taken it from there.
    pub received: Option<Instant>,
    /// It is in the log.
    pub appended: Option<Instant>,
    /// It is on the leader's disk.
    pub synced: Option<Instant>,
    /// It is on the disks of these followers.
    pub replicated: Vec<(BrokerId, Instant)>,
    /// Its result was sent to the connection.
    pub answered: Option<Instant>,
}

impl BatchTrace {
    /// Locks them.
    pub fn milestones(&self) -> MutexGuard<'_, Milestones> {
        lock(&self.0)
    }
}

/// A leader's traced batches that are in its log, each with the offset after it. One is forgotten when its request is.
#[derive(Default)]
pub(super) struct AppendedTraces(Vec<(Offset, Weak<BatchTrace>)>);

impl AppendedTraces {
    pub fn add(&mut self, end: Offset, trace: &Arc<BatchTrace>) {
        trace.milestones().appended = Some(Instant::now());
        self.0.retain(|(_, trace)| trace.strong_count() > 0);
        self.0.push((end, Arc::downgrade(trace)));
    }

    pub fn synced(&mut self, up_to: Offset) {
        self.update(up_to, |it| _ = it.synced.get_or_insert_with(Instant::now));
    }

    pub fn replicated(&mut self, to: BrokerId, up_to: Offset) {
        self.update(up_to, |it| {
            if it.replicated.iter().all(|(follower, _)| *follower != to) {
                it.replicated.push((to, Instant::now()));
            }
        });
    }

    fn update(&mut self, up_to: Offset, change: impl Fn(&mut Milestones)) {
        self.0.retain(|(end, trace)| {
            let trace = trace.upgrade();
            if let Some(trace) = trace.as_ref().filter(|_| *end <= up_to) {
                change(&mut trace.milestones());
            }
            trace.is_some()
        });
    }
}
