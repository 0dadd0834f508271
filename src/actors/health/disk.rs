//! [`DiskSensor`]: watches the disk by what waits for it, so it works on any file system.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use actix::ArbiterHandle;

use klamm_engine::health::DiskSigns;
use klamm_storage::data_dir::DiskProbe;
use klamm_storage::syncer::{JournalingSyncer, completed_syncs};

/// Watches the syncs of the logs and the threads of the replicas, and probes the disk on request.
pub struct DiskSensor {
    probe: DiskProbe,
    running_probe: Option<(JoinHandle<io::Result<Duration>>, Instant)>,
    syncer: Arc<JournalingSyncer>,
    completed_syncs: u64,
    threads: Vec<WatchedThread>,
}

impl DiskSensor {
    /// `threads` are those of the replicas, which write to the page cache.
    pub fn new(
        probe: DiskProbe,
        syncer: Arc<JournalingSyncer>,
        threads: &[ArbiterHandle],
    ) -> DiskSensor {
        let watch = |thread: &ArbiterHandle| WatchedThread {
            thread: thread.clone(),
            has_answered: Arc::new(AtomicBool::new(true)),
        };
        DiskSensor {
            probe,
            running_probe: None,
            syncer,
            completed_syncs: completed_syncs(),
            threads: threads.iter().map(watch).collect(),
        }
    }

    /// The signs since the previous call, and how long a probe has taken or been running.
    pub(super) fn read(&mut self) -> (DiskSigns, Option<Duration>) {
        let finished = self.running_probe.take_if(|(probe, _)| probe.is_finished());
        let probe_time = match finished.map(|(probe, _)| probe.join()) {
            Some(Ok(probed)) => probed
                .inspect_err(|error| log::debug!("can't probe the disk: {error}"))
                .ok(),
            _ => (self.running_probe.as_ref()).map(|(_, began)| began.elapsed()),
        };
        let earlier_syncs = std::mem::replace(&mut self.completed_syncs, completed_syncs());
        // All threads are checked, since each check also begins the next one.
        let blocked = self.threads.iter().filter(|thread| !thread.check());
        let signs = DiskSigns {
            is_thread_blocked: blocked.count() > 0,
            has_pending_syncs: self.syncer.pending() > 0,
            has_synced: self.completed_syncs > earlier_syncs,
            is_probe_running: self.running_probe.is_some(),
        };
        (signs, probe_time)
    }

    /// Starts a probe, unless one is running.
    pub(super) fn probe(&mut self) {
        if self.running_probe.is_none() {
            let (probe, began) = (self.probe.clone(), Instant::now());
            let thread = thread::Builder::new().name("disk-probe".into());
            let running = thread.spawn(move || probe.run());
            self.running_probe = running.ok().map(|running| (running, began));
        }
    }
}

struct WatchedThread {
    thread: ArbiterHandle,
    has_answered: Arc<AtomicBool>,
}

impl WatchedThread {
    /// Whether the thread has answered since the last check. If so, it is asked again.
    fn check(&self) -> bool {
        if !self.has_answered.swap(false, Ordering::AcqRel) {
            return false;
        }
        let has_answered = self.has_answered.clone();
        self.thread
            .spawn_fn(move || has_answered.store(true, Ordering::Release))
    }
}
