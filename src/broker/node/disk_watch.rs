//! Leaves the cluster while the disk doesn't respond.
//!
//! A hanging disk reports no error: syncs don't end, so nothing is committed, and writes block the threads of the
//! replicas. Other nodes don't notice, because this one still answers them. So it closes its links, and the others continue
//! as if the network to it were down. When the disk responds again, the node comes back.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::ArbiterHandle;
use tokio::time::sleep;

use klamm_actors::peer::Peers;
use klamm_storage::fs::BlockDevice;
use klamm_storage::syncer::JournalingSyncer;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The disk hangs after this number of checks in a row without progress. This counts checks instead of time, since a
/// process that was paused has made no progress either.
const CHECKS_MAX: u32 = 10;

/// Watches the disk, and the threads that can block on it: the sync pool and those of the replicas. Its state
/// outlives a restart of the service, which therefore neither ends nor prolongs the node's isolation.
pub struct DiskWatch {
    pub device: BlockDevice,
    pub syncs: Arc<JournalingSyncer>,
    pub replicas: Vec<Probe>,
    pub peers: Peers,
    pub checks_without_progress: u32,
}

impl DiskWatch {
    /// Never returns.
    pub async fn run(&mut self) {
        let mut completed_before = self.device.completed();
        loop {
            sleep(CHECK_INTERVAL).await;
            // All of them, since each check also begins the next one.
            let replicas_wait = self
                .replicas
                .iter_mut()
                .fold(false, |waits, it| waits | !it.check());
            let is_awaited = replicas_wait || self.syncs.pending() > 0;
            let completed = self.device.completed();
            // A disk that is only busy completes requests all the time.
            let is_idle = completed == completed_before;
            completed_before = completed;
            if is_awaited && is_idle {
                self.checks_without_progress += 1;
                if self.checks_without_progress == CHECKS_MAX {
                    let seconds = (CHECK_INTERVAL * CHECKS_MAX).as_secs();
                    log::error!(
                        "the disk hasn't responded for {seconds} s, so other nodes take over"
                    );
                    self.peers.set_isolated(true);
                }
            } else {
                if self.checks_without_progress >= CHECKS_MAX {
                    log::info!("the disk is responding again, so this node rejoins the cluster");
                    self.peers.set_isolated(false);
                }
                self.checks_without_progress = 0;
            }
        }
    }
}

/// Finds out whether a thread is blocked.
pub struct Probe {
    thread: ArbiterHandle,
    has_answered: Arc<AtomicBool>,
}

impl Probe {
    pub fn new(thread: ArbiterHandle) -> Probe {
        Probe {
            thread,
            has_answered: Arc::new(AtomicBool::new(true)),
        }
    }

    /// Whether the thread has answered since the last check. If so, it is asked again.
    fn check(&mut self) -> bool {
        if !self.has_answered.swap(false, Ordering::AcqRel) {
            return false;
        }
        let has_answered = self.has_answered.clone();
        self.thread
            .spawn_fn(move || has_answered.store(true, Ordering::Release))
    }
}
