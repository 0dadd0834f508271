//! Syncs many logs in parallel.
//!
//! The partitions' actors submit [`SyncJob`]s and are called back. [`Syncer`] hides how the jobs
//! are run, so that strategies can be compared (`benches/sync.rs`; the figures are in
//! `docs/internals/adr/0003-group-commit.md`). Each log has at most one job at a time, so the queue is
//! bounded by the number of logs.
//!
//! A failed sync ends the process. The kernel may have marked the pages clean, so another attempt
//! could succeed although the data is lost. The next start reads from the disk what is really
//! there. A job that can't start, for lack of space or file descriptors, returns the error to its
//! owner, which submits another one later.

mod checkpoints;
mod demand;
mod journaling;

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::{self, JoinHandle, Thread};
use std::time::Instant;

use prometheus::{Histogram, register_histogram};

use super::checkpoint::CheckpointJob;
use super::fs::is_failed_sync;
use super::log::{SyncJob, SyncPoint};
use klamm_model::lock;

pub use journaling::JournalingSyncer;

/// Handles failed syncs.
pub trait SyncFailureHandler: Send + Sync {
    /// Called when a sync has failed. The job's callback is never called.
    fn sync_failed(&self, dir: &Path, error: &io::Error);
}

/// Logs the error and aborts the process.
#[derive(Clone, Copy, Debug, Default)]
pub struct AbortProcess;

impl SyncFailureHandler for AbortProcess {
    fn sync_failed(&self, dir: &Path, error: &io::Error) {
        log::error!(
            "can't sync {}: {error}. Data written since the last sync may be lost, so the process is exiting. The next start will recover the log from disk",
            dir.display()
        );
        std::process::abort();
    }
}

/// Aborts the process if the error is that of a failed sync, which must never be retried. For syncs
/// outside of the pool.
pub fn abort_if_failed_sync(file: &Path, error: &io::Error) {
    if is_failed_sync(error) {
        AbortProcess.sync_failed(file, error);
    }
}

/// An error that may contain one of the disk.
pub trait DiskError {
    /// The I/O error and the file that it is about, if there is one.
    fn io_error(&self) -> Option<(&Path, &io::Error)>;
}

/// Like [`abort_if_failed_sync`], for errors that contain the I/O error.
pub fn abort_if_fatal(error: &impl DiskError) {
    if let Some((file, error)) = error.io_error() {
        abort_if_failed_sync(file, error);
    }
}

/// Called on a thread of the syncer when the data is on disk, or with the reason why the sync
/// couldn't start.
pub type SyncDone = Box<dyn FnOnce(io::Result<SyncPoint>) + Send>;

/// Called on a thread of the syncer, which it must not block.
pub type Continuation = Box<dyn FnOnce() + Send>;

/// Runs sync jobs on other threads.
pub trait Syncer: Send + Sync {
    /// Queues a job. `done` is called when it has ended, unless the sync failed.
    fn submit(&self, job: SyncJob, done: SyncDone);

    /// Writes a checkpoint together with those of other logs, if many are due. Either way the job has to be run after `then`
    /// was called: it does nothing if its checkpoint is on disk.
    fn offer_checkpoint(&self, _job: CheckpointJob, then: Continuation) {
        then();
    }
}

/// When to sync the whole file system (`syncfs`) before the single logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFileSystem {
    /// Each log is synced alone.
    Never,
    /// When at least this many jobs wait, and never fewer than two.
    FromJobs(usize),
}

/// A pool of threads that sync one log each. When many logs wait, one thread first syncs the whole
/// file system.
#[derive(Debug)]
pub struct SyncPool {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    on_failure: Arc<dyn SyncFailureHandler>,
    whole: SyncFileSystem,
    queue: Mutex<Queue>,
    pending: AtomicUsize,
}

type Job = (SyncJob, SyncDone);

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// Jobs whose file system was synced as a whole already.
    written_back: VecDeque<Job>,
    /// The parked threads. The last one is woken first, since its memory is still in the CPU's cache. A condition
    /// variable would wake them in turn.
    idle: Vec<Thread>,
    closed: bool,
}

impl Queue {
    fn wake_all(&mut self) {
        self.idle.drain(..).for_each(|thread| thread.unpark());
    }
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared")
            .field("whole", &self.whole)
            .finish()
    }
}

impl SyncPool {
    /// Starts `threads` threads, with the strategy that measured best. Dropping the pool waits for
    /// all submitted jobs.
    pub fn start(threads: usize, on_failure: Arc<dyn SyncFailureHandler>) -> io::Result<SyncPool> {
        Self::with(
            threads,
            SyncFileSystem::FromJobs(WHOLE_FROM_JOBS),
            on_failure,
        )
    }

    /// Starts a pool with another strategy, for benchmarks and tests.
    pub fn with(
        threads: usize,
        whole: SyncFileSystem,
        on_failure: Arc<dyn SyncFailureHandler>,
    ) -> io::Result<SyncPool> {
        let shared = Arc::new(Shared {
            on_failure,
            whole,
            queue: Mutex::default(),
            pending: AtomicUsize::new(0),
        });
        let spawn = |n| {
            let shared = shared.clone();
            thread::Builder::new()
                .name(format!("sync-{n}"))
                .stack_size(SYNC_STACK_BYTES)
                .spawn(move || shared.work())
        };
        let threads = (0..threads).map(spawn).collect::<io::Result<_>>()?;
        Ok(SyncPool { shared, threads })
    }

    /// How many jobs run or wait.
    pub fn pending(&self) -> usize {
        self.shared.pending.load(Ordering::Acquire)
    }
}

/// From this many waiting jobs on, syncing the whole file system first was faster.
const WHOLE_FROM_JOBS: usize = 64;

static SYNC_SECONDS: LazyLock<Option<Histogram>> = LazyLock::new(|| {
    let buckets = vec![
        0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0,
    ];
    register_histogram!(
        "klamm_sync_seconds",
        "Time to sync a log to the disk",
        buckets
    )
    .inspect_err(|error| log::error!("can't register the sync metric: {error}"))
    .ok()
});

/// How many syncs of logs have ended in this process.
pub fn completed_syncs() -> u64 {
    SYNC_SECONDS.as_ref().map_or(0, Histogram::get_sample_count)
}

fn observe_sync(began: Instant) {
    if let Some(seconds) = SYNC_SECONDS.as_ref() {
        seconds.observe(began.elapsed().as_secs_f64());
    }
}

/// These threads only make system calls.
const SYNC_STACK_BYTES: usize = 128 << 10;

impl Syncer for SyncPool {
    fn submit(&self, job: SyncJob, done: SyncDone) {
        self.shared.pending.fetch_add(1, Ordering::AcqRel);
        let mut queue = lock(&self.shared.queue);
        queue.jobs.push_back((job, done));
        let idle = queue.idle.pop();
        drop(queue);
        if let Some(thread) = idle {
            thread.unpark();
        }
    }
}

impl Drop for SyncPool {
    fn drop(&mut self) {
        lock(&self.shared.queue).closed = true;
        lock(&self.shared.queue).wake_all();
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                log::error!("a sync thread panicked");
            }
        }
    }
}

impl Shared {
    fn work(&self) {
        let this = thread::current();
        while let Some((job, done)) = self.next_job(&this) {
            // The log would wait for this sync forever, and nobody knows what is on the disk.
            if catch_unwind(AssertUnwindSafe(|| self.sync_one(&job, done))).is_err() {
                let error = io::Error::other("the sync thread panicked");
                self.on_failure.sync_failed(job.dir(), &error);
            }
        }
    }

    /// Waits for a job. When many wait, it first syncs their file system. `None` when the pool is closed.
    fn next_job(&self, this: &Thread) -> Option<Job> {
        loop {
            let mut queue = lock(&self.queue);
            // `park` may return although nobody has woken the thread.
            queue.idle.retain(|thread| thread.id() != this.id());
            if matches!(self.whole, SyncFileSystem::FromJobs(n) if queue.jobs.len() >= n.max(2)) {
                let jobs = std::mem::take(&mut queue.jobs);
                drop(queue);
                self.write_back(jobs);
                continue;
            }
            let next = queue.written_back.pop_front();
            let next = next.or_else(|| queue.jobs.pop_front());
            if next.is_some() || queue.closed {
                return next;
            }
            queue.idle.push(this.clone());
            drop(queue);
            thread::park();
        }
    }

    fn sync_one(&self, job: &SyncJob, done: SyncDone) {
        let began = Instant::now();
        let ran = job.run();
        self.pending.fetch_sub(1, Ordering::AcqRel);
        observe_sync(began);
        match ran {
            Err(e) if is_failed_sync(&e) => self.on_failure.sync_failed(job.dir(), &e),
            ran => done(ran.map(|()| job.covers())),
        }
    }

    /// Syncs the file system that holds all logs. It may not report the errors of single files, so
    /// each job still runs afterwards, which is cheap by then.
    fn write_back(&self, jobs: VecDeque<Job>) {
        let synced = jobs.front().map_or(Ok(()), |(job, _)| job.write_back());
        if let Err(e) = synced {
            log::debug!("can't sync the whole file system, so each log is synced separately: {e}");
        }
        let mut queue = lock(&self.queue);
        queue.written_back.extend(jobs);
        queue.wake_all();
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::sync::mpsc::{Sender, channel};

    use super::*;
    use crate::fs::{FaultyFs, create_dir_durably};
    use crate::lease::Lease;
    use crate::log::{Log, LogConfig, Shutdown};
    use crate::log_marker::LogLocation;
    use klamm_model::{LeaderEpoch, Offset, Timestamp};
    use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp};

    /// Passes to the test what would abort a real broker.
    struct Report(Mutex<Sender<(PathBuf, String)>>);

    impl SyncFailureHandler for Report {
        fn sync_failed(&self, dir: &Path, error: &io::Error) {
            let report = self.0.lock().unwrap();
            report.send((dir.to_owned(), error.to_string())).unwrap();
        }
    }

    fn dirty_log(fs: &FaultyFs, n: usize) -> Log {
        create_dir_durably(fs, Path::new("/data/logs")).unwrap();
        let dir = PathBuf::from(format!("/data/logs/{n}"));
        let config = LogConfig::default();
        let now = Timestamp(1);
        let fs = Arc::new(fs.clone());
        let log = Log::open(
            fs,
            &LogLocation::unmarked(&dir),
            config,
            Shutdown::Unclean,
            now,
            Lease::none(),
        );
        let mut log = log.unwrap();
        let mut builder = BatchBuilder::with_capacity(100);
        builder.append(now, None, Some(b"value"), &[]);
        let batch = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
        let batch = Batch::parse(batch).unwrap();
        let appended = log.append(&[batch], LeaderEpoch(0), now).unwrap();
        assert!(appended[0].is_ok());
        log
    }

    #[test]
    fn a_panic_is_a_failed_sync() {
        let (reports, reported) = channel();
        let pool = SyncPool::start(1, Arc::new(Report(Mutex::new(reports)))).unwrap();
        let log = dirty_log(&FaultyFs::new(1), 7);
        pool.submit(log.begin_sync().unwrap(), Box::new(|_| panic!("a bug")));
        drop(pool);
        let expected = ("/data/logs/7".into(), "the sync thread panicked".into());
        assert_eq!(reported.try_recv(), Ok(expected));
    }

    #[test]
    fn every_log_is_on_disk_when_it_is_called_back_whichever_way_it_is_synced() {
        for whole in [SyncFileSystem::Never, SyncFileSystem::FromJobs(3)] {
            let fs = FaultyFs::new(1);
            let (reports, _) = channel();
            let pool = SyncPool::with(2, whole, Arc::new(Report(Mutex::new(reports)))).unwrap();
            let mut logs: Vec<Log> = (0..20).map(|n| dirty_log(&fs, n)).collect();
            let (sender, done) = channel();
            for (n, log) in logs.iter().enumerate() {
                let sender = sender.clone();
                let job = log.begin_sync().unwrap();
                pool.submit(
                    job,
                    Box::new(move |covered| sender.send((n, covered.unwrap())).unwrap()),
                );
            }
            for _ in 0..logs.len() {
                let (n, covered) = done.recv().unwrap();
                logs[n].complete_sync(covered);
            }
            for log in &logs {
                assert_eq!(log.synced_offset(), Offset(1));
            }
            let after = fs.crash();
            for n in 0..logs.len() {
                let dir = PathBuf::from(format!("/data/logs/{n}"));
                let fs = Arc::new(after.clone());
                let config = LogConfig::default();
                let now = Timestamp(1);
                let log = Log::open(
                    fs,
                    &LogLocation::unmarked(&dir),
                    config,
                    Shutdown::Unclean,
                    now,
                    Lease::none(),
                );
                assert_eq!(log.unwrap().end_offset(), Offset(1));
            }
        }
    }

    #[test]
    fn a_failed_sync_is_fatal_and_completes_no_write() {
        for whole in [SyncFileSystem::Never, SyncFileSystem::FromJobs(2)] {
            let fs = FaultyFs::new(1);
            let (reports, reported) = channel();
            let (sender, done) = channel();
            let fatal = Arc::new(Report(Mutex::new(reports)));
            let pool = SyncPool::with(1, whole, fatal).unwrap();
            let logs: Vec<Log> = (0..4).map(|n| dirty_log(&fs, n)).collect();
            fs.fail_syncs();
            for log in &logs {
                let sender = sender.clone();
                let job = log.begin_sync().unwrap();
                pool.submit(job, Box::new(move |covered| sender.send(covered).unwrap()));
            }
            drop((pool, sender));
            let (dir, error) = reported.recv().unwrap();
            assert!(dir.starts_with("/data/logs"), "{dir:?}");
            assert!(error.contains("error"), "{error}");
            assert!(done.recv().is_err(), "somebody was released");
        }
    }
}
