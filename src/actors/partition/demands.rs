//! [`Demands`]: what the archiver and queues ask of a replica. They need no message, so they wake no replica, and outlast its restarts.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, Mutex, OnceLock};

use klamm_engine::share::Holds;
use klamm_model::{Hold, Offset, PartitionId, Uptime, lock};

#[derive(Default)]
pub struct Demands {
    wanted_end: AtomicI64,
    /// The lock orders a reservation and the plan of a compaction.
    compaction_limit: Mutex<Option<Offset>>,
    /// An uptime, or 0.
    refuses_writes_until: AtomicI64,
    is_disk_full: AtomicBool,
    holds: OnceLock<(Arc<Mutex<Holds>>, PartitionId)>,
}

impl Demands {
    pub(super) fn follow_holds(&self, holds: &Arc<Mutex<Holds>>, id: PartitionId) {
        self.holds.get_or_init(|| (holds.clone(), id));
    }

    /// The records that share groups have yet to finish.
    pub fn hold(&self) -> Option<Hold> {
        self.holds.get().and_then(|(holds, id)| lock(holds).of(*id))
    }

    /// Makes the upload of the records below this stable offset due.
    pub fn want_uploaded(&self, end: Offset) {
        self.wanted_end.fetch_max(end.0, Relaxed);
    }

    pub fn wanted_end(&self) -> Offset {
        Offset(self.wanted_end.load(Relaxed))
    }

    /// Keeps the log as a restore point needs it: no record from this stable offset on may supersede an earlier one.
    pub fn reserve(&self, stable_end: Offset) {
        *lock(&self.compaction_limit) = Some(stable_end);
    }

    pub fn release(&self) {
        *lock(&self.compaction_limit) = None;
    }

    /// `None` unless the log is reserved.
    pub fn compaction_limit(&self) -> Option<Offset> {
        *lock(&self.compaction_limit)
    }

    /// For a topic that is about to be deleted. A duration of 0 ends the refusal.
    pub fn refuse_writes_for(&self, ms: i64) {
        let until = if ms > 0 { Uptime::now().0 + ms } else { 0 };
        self.refuses_writes_until.store(until, SeqCst);
    }

    pub fn refuses_writes(&self) -> bool {
        let until = self.refuses_writes_until.load(SeqCst);
        until != 0 && Uptime::now().0 < until
    }

    /// While the disk is nearly full, retention doesn't wait for the backup.
    pub fn set_disk_full(&self, is_so: bool) {
        self.is_disk_full.store(is_so, Relaxed);
    }

    pub fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Relaxed)
    }
}
