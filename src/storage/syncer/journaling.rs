//! Sends small syncs to the journal while many logs are busy, and runs the journal's threads.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use super::checkpoints::CheckpointBatcher;
use super::demand::Demand;
use super::{Continuation, SyncDone, SyncPool, Syncer, observe_sync};
use crate::checkpoint::CheckpointJob;
use crate::fs::is_failed_sync;
use crate::journal::Journal;
use crate::log::SyncJob;
use klamm_model::lock;

/// The least time from the start of one commit to that of the next, so that a fast disk doesn't cost more CPU time.
const COMMIT_INTERVAL: Duration = Duration::from_millis(1);
/// The journal is trimmed after this time, or at this size.
const TRIM_INTERVAL: Duration = Duration::from_secs(30);
const TRIM_BYTES: usize = 32 << 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// With this many jobs ahead of it, a new log waits for others to share its syncs.
const BACKLOG_JOBS: usize = 16;

/// Chooses between the journal and a [`SyncPool`] for each job. Its threads end after it is dropped.
pub struct JournalingSyncer {
    shared: Arc<Shared>,
    checkpoints: CheckpointBatcher,
    /// Producers wait for these, so they don't queue behind the others.
    first_checkpoints: CheckpointBatcher,
    wake_committer: SyncSender<()>,
    _keep_trimmer: SyncSender<()>,
}

struct Shared {
    journal: Arc<Journal>,
    pool: SyncPool,
    demand: Mutex<Demand>,
    /// The jobs that wait for the journal, or for a batch of checkpoints.
    waiting: AtomicUsize,
}

impl JournalingSyncer {
    /// It uses the journal while at least `logs_min` logs are busy, or never if that is 0. The logs must be opened with the
    /// journal's [file system](crate::journal::JournaledFs).
    pub fn start(
        journal: Arc<Journal>,
        logs_min: usize,
        pool: SyncPool,
    ) -> io::Result<JournalingSyncer> {
        let shared = Arc::new(Shared {
            journal,
            pool,
            demand: Mutex::new(Demand::new(logs_min, Instant::now())),
            waiting: AtomicUsize::new(0),
        });
        let spawn = |name: &str, work: fn(&Shared, Receiver<()>)| {
            let (shared, (sender, receiver)) = (shared.clone(), sync_channel(1));
            let thread = thread::Builder::new().name(name.into());
            thread
                .spawn(move || work(&shared, receiver))
                .map(|_| sender)
        };
        Ok(JournalingSyncer {
            checkpoints: CheckpointBatcher::start(shared.pool.shared.on_failure.clone())?,
            first_checkpoints: CheckpointBatcher::start(shared.pool.shared.on_failure.clone())?,
            wake_committer: spawn("journal", Shared::keep_committing)?,
            _keep_trimmer: spawn("journal-trim", Shared::keep_trimming)?,
            shared,
        })
    }

    /// How many jobs run or wait.
    pub fn pending(&self) -> usize {
        self.shared.pool.pending() + self.shared.waiting.load(Ordering::Acquire)
    }
}

impl Syncer for JournalingSyncer {
    fn submit(&self, mut job: SyncJob, done: SyncDone) {
        if let Some(checkpoint) = job
            .first_checkpoint()
            .filter(|_| self.pending() >= BACKLOG_JOBS)
        {
            let shared = self.shared.clone();
            shared.waiting.fetch_add(1, Ordering::AcqRel);
            let then = move || {
                shared.pool.submit(job, done);
                shared.waiting.fetch_sub(1, Ordering::AcqRel);
            };
            return self.first_checkpoints.offer(checkpoint, Box::new(then));
        }
        let began = Instant::now();
        let appended = job.take_small_append();
        let is_busy = || lock(&self.shared.demand).record(job.dir(), began);
        let Some(appended) = appended.filter(|_| is_busy()) else {
            return self.shared.pool.submit(job, done);
        };
        let shared = self.shared.clone();
        shared.waiting.fetch_add(1, Ordering::AcqRel);
        let waiter = move |is_committed: bool| {
            shared.waiting.fetch_sub(1, Ordering::AcqRel);
            if !is_committed {
                return shared.pool.submit(job, done);
            }
            observe_sync(began);
            done(Ok(job.covers().by_journal()));
        };
        self.shared.journal.add(appended, Box::new(waiter));
        // It fails if the thread is about to wake up anyway.
        let _ = self.wake_committer.try_send(());
    }

    fn offer_checkpoint(&self, job: CheckpointJob, then: Continuation) {
        self.checkpoints.offer(job, then);
    }
}

impl Shared {
    fn keep_committing(&self, wake_ups: Receiver<()>) {
        for () in wake_ups {
            let began = Instant::now();
            self.run(Journal::commit);
            thread::sleep(COMMIT_INTERVAL.saturating_sub(began.elapsed()));
        }
    }

    fn keep_trimming(&self, owner: Receiver<()>) {
        let mut empty_at = Instant::now();
        while owner.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let size = self.journal.size_bytes();
            if size == 0 {
                empty_at = Instant::now();
            } else if size >= TRIM_BYTES || empty_at.elapsed() >= TRIM_INTERVAL {
                self.run(Journal::trim_gently);
                empty_at = Instant::now();
            }
            self.run(Journal::close_unused_files);
        }
    }

    /// A failed sync or a panic ends the process. After other errors the journal isn't used for a while.
    fn run(&self, step: fn(&Journal) -> io::Result<()>) {
        let failure = match catch_unwind(AssertUnwindSafe(|| step(&self.journal))) {
            Ok(Ok(())) => return,
            Ok(Err(error)) if is_failed_sync(&error) => error,
            Ok(Err(error)) => {
                log::warn!(
                    "can't use the journal, so each log is synced separately for now: {error}"
                );
                return lock(&self.demand).pause(Instant::now());
            }
            Err(_) => io::Error::other("the journal's thread panicked"),
        };
        self.pool
            .shared
            .on_failure
            .sync_failed(&self.journal.dir(), &failure);
    }
}
