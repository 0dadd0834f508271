//! Compacts logs on a few threads.
//!
//! Each log has at most one [`Compaction`] at a time, so the queue is bounded by the number of
//! logs. A thread runs one compaction from start to end, so there are at most as many key maps as
//! threads, and the configuration bounds their memory.
//!
//! Only its owner changes a log. The thread passes each cleaned segment to the owner through
//! [`LogOwner`] and waits for the answer.

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::log::{
    Compaction, CompactionOutcome, LogError, ReplacedSegments, Replacement, Throttle,
};
use klamm_model::lock;

/// Takes the owner's answer. Dropped without one, it means that the owner is gone.
pub type ReplaceReply = SyncSender<Result<ReplacedSegments, LogError>>;

/// The owner of a log that is compacted. Its methods are called on a thread of the cleaner.
pub trait LogOwner: Send {
    /// Has the owner call [`Log::replace`] and answer through `reply`.
    ///
    /// [`Log::replace`]: super::log::Log::replace
    fn replace(&self, replacement: Replacement, reply: ReplaceReply);

    /// Called once, when the compaction has ended.
    fn done(&self, result: Result<CompactionOutcome, LogError>);
}

/// Kafka's `log.cleaner.*` configs.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CleanerSettings {
    /// How many logs are compacted at a time.
    pub threads: usize,
    /// The most memory that their key maps take together.
    pub maps_bytes: usize,
    /// How often the owner of a log checks whether there is enough to compact.
    pub backoff: Duration,
    /// The limit for all their reads and writes together.
    pub bytes_per_second: Option<f64>,
}

/// The threads that compact logs.
#[derive(Debug)]
pub struct Cleaner {
    shared: Arc<Shared>,
    throttle: Throttle,
    /// As many as were ever needed. Those beyond the current number stay idle.
    threads: Mutex<Vec<JoinHandle<()>>>,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<(Compaction, Box<dyn LogOwner>)>,
    settings: CleanerSettings,
    closed: bool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

impl Cleaner {
    /// Starts the threads. Dropping the cleaner waits for running compactions and drops the queued
    /// ones.
    pub fn start(settings: CleanerSettings) -> io::Result<Cleaner> {
        let cleaner = Cleaner {
            shared: Arc::default(),
            throttle: Throttle::default(),
            threads: Mutex::default(),
        };
        cleaner.configure(settings)?;
        Ok(cleaner)
    }

    /// Changes the settings. Running compactions continue, at the new rate.
    pub fn configure(&self, settings: CleanerSettings) -> io::Result<()> {
        let mut threads = lock(&self.threads);
        for number in threads.len()..settings.threads {
            let shared = self.shared.clone();
            let thread = std::thread::Builder::new().name(format!("cleaner-{number}"));
            threads.push(thread.spawn(move || shared.work(number))?);
        }
        self.throttle
            .set_rate(settings.bytes_per_second, Instant::now());
        lock(&self.shared.queue).settings = settings;
        self.shared.changed.notify_all();
        Ok(())
    }

    /// The current settings.
    pub fn settings(&self) -> CleanerSettings {
        lock(&self.shared.queue).settings
    }

    /// The most memory that the key map of one compaction may take, in bytes.
    pub fn map_bytes(&self) -> usize {
        let settings = self.settings();
        settings.maps_bytes / settings.threads.max(1)
    }

    /// Queues a compaction.
    pub fn submit(&self, mut compaction: Compaction, owner: Box<dyn LogOwner>) {
        compaction.throttle = self.throttle.clone();
        lock(&self.shared.queue).jobs.push_back((compaction, owner));
        self.shared.changed.notify_all();
    }
}

impl Drop for Cleaner {
    fn drop(&mut self) {
        self.throttle.set_rate(None, Instant::now());
        lock(&self.shared.queue).closed = true;
        self.shared.changed.notify_all();
        for thread in lock(&self.threads).drain(..) {
            if thread.join().is_err() {
                log::error!("a cleaner thread panicked");
            }
        }
    }
}

impl Shared {
    fn work(&self, thread: usize) {
        while let Some((compaction, owner)) = self.take(thread) {
            // A panic must only affect the log that caused it.
            let result = catch_unwind(AssertUnwindSafe(|| {
                compaction.run(|replacement| ask_owner(&*owner, replacement))
            }));
            let panicked = |_| Err(LogError::CompactionFailed("the cleaner panicked".into()));
            owner.done(result.unwrap_or_else(panicked));
        }
    }

    fn take(&self, thread: usize) -> Option<(Compaction, Box<dyn LogOwner>)> {
        let mut queue = lock(&self.queue);
        loop {
            if queue.closed {
                return None;
            }
            if thread < queue.settings.threads && !queue.jobs.is_empty() {
                return queue.jobs.pop_front();
            }
            queue = self
                .changed
                .wait(queue)
                .unwrap_or_else(PoisonError::into_inner);
        }
    }
}

fn ask_owner(owner: &dyn LogOwner, replacement: Replacement) -> Result<ReplacedSegments, LogError> {
    let (reply, answer) = sync_channel(1);
    owner.replace(replacement, reply);
    answer.recv().unwrap_or(Err(LogError::Superseded))
}
