//! [`LogKeeper`]: what leaders and followers do alike with their log: syncs, checkpoints, retention, compaction.
//!
//! An append only writes to memory: the page cache, or the tail cache.
//! One sync at a time runs on another thread
//! ([`Syncer`]) and covers everything that was appended before it began. If more was appended meanwhile, the next one
//! follows. So the slower the disk, the more appends share a sync. With [`CommitRule::Written`] only checkpoints and
//! [`FlushLimits`] cause a sync. A sync that can't begin, because the disk is full or no file descriptor is
//! free, is tried again with the next append or after [`SYNC_RETRY_DELAY`].
//!
//! A log that is dirty enough goes to the [`Cleaner`]. Its thread works on copies of the segments, and asks the log's
//! actor to replace each segment that it has cleaned ([`Cleaning`]).

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use futures_util::FutureExt;
use tokio::sync::oneshot;

use super::tiering::Tiering;
use crate::log_limiter::LogLimiter;
use crate::status::ActorStatus;
use klamm_engine::replica::{CommitRule, FlushLimits};
use klamm_model::{
    ErrorCode, LeaderEpoch, LogSummary, Now, Offset, Refusal, SettledClock, Timestamp, Uptime,
};
use klamm_storage::checkpoint::CheckpointJob;
use klamm_storage::cleaner::{Cleaner, LogOwner, ReplaceReply};
use klamm_storage::log::{CompactionOutcome, Log, LogError, RemovalJob, Replacement, SyncPoint};
use klamm_storage::syncer::{Syncer, abort_if_failed_sync, abort_if_fatal};

/// How soon a sync that couldn't begin is tried again when nothing is appended.
const SYNC_RETRY_DELAY: Duration = Duration::from_secs(1);

/// How soon a log notices that the cleaner's backoff has become shorter.
const BACKOFF_STEP: Duration = Duration::from_secs(15);

/// Journaled logs checkpoint less often, since the journal can restore their latest records. They wait for this many
/// intervals, and up to as many again at random, so that they don't all write at once.
const JOURNALED_CHECKPOINT_INTERVALS: u32 = 4;

/// The checkpoints of other logs fall due at this many points of time per interval, so that they can be written together.
const CHECKPOINT_SLOTS: u32 = 10;

/// The same for all logs of a node.
#[derive(Clone, Copy, Debug)]
pub struct LogKeeperSettings {
    /// When a record counts as stored: once written, or once synced.
    pub commit_rule: CommitRule,
    /// How long after an append the recovery point is written.
    pub checkpoint_interval: Duration,
    /// How often old segments are looked for.
    pub retention_interval: Duration,
}

/// The threads that work for all logs of a node.
#[derive(Clone)]
pub struct LogWorkers {
    /// Syncs appended records.
    pub syncer: Arc<dyn Syncer>,
    /// Compacts.
    pub cleaner: Arc<Cleaner>,
}

/// A log, and the state of the jobs on it.
pub struct LogKeeper {
    pub log: Log,
    pub tiering: Tiering,
    pub settings: LogKeeperSettings,
    /// For errors that each request would repeat.
    pub error_log: LogLimiter,
    retention_clock: SettledClock,
    workers: LogWorkers,
    sync: Sync,
    sync_retry: SyncRetry,
    flush: FlushLimits,
    flush_timer: FlushTimer,
    /// Whether the journal has taken the last sync.
    is_journaled: bool,
    was_cleaned_up: bool,
    checkpoint: Checkpoint,
    compaction: CompactionState,
    status: Arc<ActorStatus>,
}

#[derive(PartialEq)]
enum Sync {
    Idle,
    InFlight,
}

#[derive(PartialEq)]
enum SyncRetry {
    /// The last sync succeeded.
    Off,
    Scheduled,
    Running,
}

#[derive(PartialEq)]
enum Checkpoint {
    UpToDate,
    Due,
    /// It is written when the running sync has ended.
    AwaitsSync,
}

/// For `flush.ms`.
#[derive(PartialEq)]
enum FlushTimer {
    Off,
    Running,
    /// Until the next sync begins.
    Expired,
}

#[derive(PartialEq)]
enum CompactionState {
    Idle,
    Running,
}

/// A message from the cleaner.
#[derive(Message)]
#[rtype(result = "()")]
pub enum Cleaning {
    /// It has cleaned a segment, and waits until the log uses that.
    Replace(Replacement, ReplaceReply),
    Ended(Result<CompactionOutcome, LogError>),
}

/// Sends the cleaner's messages to the log's actor. They are dropped if that has ended.
struct Owner<A: Actor> {
    actor: Addr<A>,
    status: Arc<ActorStatus>,
}

impl<A: LogActor> LogOwner for Owner<A> {
    fn replace(&self, replacement: Replacement, reply: ReplaceReply) {
        self.status.message_sent();
        self.actor.do_send(Cleaning::Replace(replacement, reply));
    }

    fn done(&self, result: Result<CompactionOutcome, LogError>) {
        self.status.message_sent();
        self.actor.do_send(Cleaning::Ended(result));
    }
}

/// A sync has succeeded or couldn't begin. One that fails halfway ends the process.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Synced {
    covered: io::Result<SyncPoint>,
}

/// An actor that owns a log.
pub trait LogActor: Actor<Context = Context<Self>> + Handler<Synced> + Handler<Cleaning> {
    fn keeper(&mut self) -> &mut LogKeeper;

    /// The offset below which all replicas are known to have everything.
    fn replicated_to(&self) -> Offset;

    /// Retention has moved the log's start.
    fn log_start_moved(&mut self);

    /// Retention has run, for this time.
    fn retention_checked(&mut self, _now: Timestamp) {}

    /// The log is closed and completely on disk.
    fn log_closed(&mut self);

    /// The leader epoch, if the replica has nothing left to do for other replicas or for clients.
    fn idle_in(&mut self, context: &mut Context<Self>) -> Option<LeaderEpoch>;

    /// The log is closed, and the actor ends until it is needed again.
    fn fell_asleep(&mut self);
}

/// The answer to a request that has failed with this error. Logs the error if it is the broker's fault. `operation`
/// is a verb, such as "read".
pub fn refusal(name: &str, operation: &str, error: &LogError) -> Refusal {
    abort_if_fatal(error);
    let code = error.code();
    if code == ErrorCode::KafkaStorageError {
        log::error!("partition {name}: can't {operation}: {error}");
    }
    Refusal::new(code, error.to_string())
}

impl LogKeeper {
    pub fn new(
        log: Log,
        tiering: Tiering,
        settings: LogKeeperSettings,
        retention_clock: SettledClock,
        workers: LogWorkers,
        status: Arc<ActorStatus>,
    ) -> Self {
        LogKeeper {
            log,
            tiering,
            settings,
            error_log: LogLimiter::default(),
            retention_clock,
            workers,
            sync: Sync::Idle,
            sync_retry: SyncRetry::Off,
            flush: FlushLimits::NONE,
            flush_timer: FlushTimer::Off,
            is_journaled: false,
            was_cleaned_up: false,
            checkpoint: Checkpoint::UpToDate,
            compaction: CompactionState::Idle,
            status,
        }
    }

    /// Syncs what isn't on disk yet, and schedules retention and compaction. To be called when the actor has started.
    pub fn started<A: LogActor>(&mut self, context: &mut Context<A>) {
        self.sync_if_due(context);
        context.run_interval(self.settings.retention_interval, |actor, _| {
            Self::check_retention(actor)
        });
        self.schedule_compaction(Duration::ZERO, context);
    }

    /// Waits for the rest of the cleaner's backoff, which may change meanwhile, and then checks the log.
    fn schedule_compaction<A: LogActor>(&self, waited: Duration, context: &mut Context<A>) {
        let rest = self
            .workers
            .cleaner
            .settings()
            .backoff
            .saturating_sub(waited);
        context.run_later(rest.min(BACKOFF_STEP), move |actor, context| {
            if rest > BACKOFF_STEP {
                return actor
                    .keeper()
                    .schedule_compaction(waited + BACKOFF_STEP, context);
            }
            Self::check_compaction(actor, context);
            actor.keeper().schedule_compaction(Duration::ZERO, context);
        });
    }

    pub fn check_retention(actor: &mut impl LogActor) {
        let now = actor.keeper().retention_clock.time(Now::read());
        if actor.keeper().apply_retention(now) {
            actor.log_start_moved();
        }
        actor.retention_checked(now);
    }

    pub fn check_compaction<A: LogActor>(actor: &mut A, context: &mut Context<A>) {
        let replicated_to = actor.replicated_to();
        actor.keeper().compact(replicated_to, context);
    }

    /// `true` only for the first call.
    pub fn take_first_cleanup(&mut self) -> bool {
        !std::mem::replace(&mut self.was_cleaned_up, true)
    }

    /// `None` while a job is running, or if the log has uncommitted records or open transactions.
    pub fn summary(&mut self) -> Option<LogSummary> {
        if self.sync != Sync::Idle || !self.can_sync() || self.compaction != CompactionState::Idle {
            return None;
        }
        self.log.summary().unwrap_or_else(|error| {
            if self.error_log.allows() {
                log::error!(
                    "partition {}: can't summarize the log, so it stays open: {error}",
                    self.name()
                );
            }
            None
        })
    }

    /// Of the partition.
    pub fn name(&self) -> &str {
        self.status.name()
    }

    /// Starts a compaction if enough of the log is dirty.
    fn compact<A: LogActor>(&mut self, replicated_to: Offset, context: &mut Context<A>) {
        if self.compaction == CompactionState::Running {
            return;
        }
        let map_bytes = self.workers.cleaner.map_bytes();
        let now = self.retention_clock.time(Now::read());
        let limit = self.tiering.compaction_limit(&self.log, now);
        match self.log.plan_compaction_below(limit, now, map_bytes) {
            Ok(None) => {}
            Ok(Some(mut compaction)) => {
                compaction.keep_deletions_from(replicated_to);
                self.compaction = CompactionState::Running;
                let owner = Owner {
                    actor: context.address(),
                    status: self.status.clone(),
                };
                self.workers.cleaner.submit(compaction, Box::new(owner));
            }
            Err(error) => {
                let name = self.status.name();
                log::error!("partition {name}: can't compact the log: {error}");
            }
        }
    }

    /// Handles a message of the cleaner.
    pub fn cleaning(&mut self, cleaning: Cleaning) {
        let name = self.status.name();
        match cleaning {
            Cleaning::Replace(replacement, reply) => {
                // An error means that the cleaner has ended. The next start removes the files that it leaves behind.
                let _ = reply.send(self.log.replace(replacement));
            }
            Cleaning::Ended(result) => {
                self.compaction = CompactionState::Idle;
                match result {
                    Ok(compacted) => {
                        self.log.complete_compaction(&compacted);
                        let (before, after) = (compacted.bytes_before, compacted.bytes_after);
                        log::info!("partition {name}: compacted {before} bytes to {after}");
                        self.write_checkpoint();
                    }
                    Err(LogError::Superseded) => {
                        log::debug!(
                            "partition {name}: compaction stopped, because the log has changed"
                        );
                    }
                    Err(error) => {
                        abort_if_fatal(&error);
                        log::error!("partition {name}: can't compact the log: {error}");
                    }
                }
            }
        }
    }

    /// To be called after each append.
    pub fn appended<A: LogActor>(&mut self, context: &mut Context<A>) {
        self.sync_if_due(context);
        self.schedule_checkpoint(context);
    }

    /// Handles the end of a sync, and starts the next one if there is more. Returns the offset up to which the log is
    /// on disk, or the answer for requests that wait for a sync that couldn't begin.
    pub fn synced<A: LogActor>(
        &mut self,
        Synced { covered }: Synced,
        context: &mut Context<A>,
    ) -> Result<Offset, Refusal> {
        self.sync = Sync::Idle;
        let covered = match covered {
            Ok(covered) => covered,
            Err(error) => {
                if self.sync_retry == SyncRetry::Off && self.error_log.allows() {
                    let name = self.status.name();
                    log::error!(
                        "partition {name}: can't sync the log, retrying until it succeeds: {error}"
                    );
                }
                self.schedule_sync_retry(context);
                return Err(Refusal::new(
                    ErrorCode::KafkaStorageError,
                    format!("the leader has written the records, but can't sync them yet: {error}"),
                ));
            }
        };
        if let Err(error) = self.log.check_in_place() {
            log::error!("partition {}: {error}", self.status.name());
            context.stop();
            return Err(Refusal::new(error.code(), error.to_string()));
        }
        self.log.complete_sync(covered);
        self.is_journaled = covered.is_journaled;
        if self.sync_retry != SyncRetry::Off {
            self.sync_retry = SyncRetry::Off;
            let name = self.status.name();
            log::debug!("partition {name}: syncing the log works again");
        }
        self.sync_if_due(context);
        let completes_checkpoint = self.checkpoint == Checkpoint::AwaitsSync;
        if completes_checkpoint {
            self.write_checkpoint();
        }
        if !completes_checkpoint || self.log.synced_offset() < self.log.end_offset() {
            self.schedule_checkpoint(context);
        }
        Ok(self.log.synced_offset())
    }

    /// Whether the last sync has succeeded.
    pub fn can_sync(&self) -> bool {
        self.sync_retry == SyncRetry::Off
    }

    fn schedule_sync_retry<A: LogActor>(&mut self, context: &mut Context<A>) {
        if self.sync_retry == SyncRetry::Scheduled {
            return;
        }
        self.sync_retry = SyncRetry::Scheduled;
        context.run_later(SYNC_RETRY_DELAY, |actor, context| {
            let keeper = actor.keeper();
            if keeper.sync_retry == SyncRetry::Scheduled {
                keeper.sync_retry = SyncRetry::Running;
            }
            keeper.start_sync(context);
            if keeper.sync == Sync::Idle {
                // The unsynced records have been removed meanwhile.
                keeper.sync_retry = SyncRetry::Off;
                keeper.write_checkpoint();
            }
        });
    }

    /// The topic's limits, unless every write is synced anyway.
    pub fn flush_limits(&self) -> FlushLimits {
        self.flush
    }

    /// In a running actor, [`Self::sync_if_due`] must follow.
    pub fn set_flush_limits(&mut self, flush: FlushLimits) {
        if self.settings.commit_rule == CommitRule::Written && flush != self.flush {
            (self.flush, self.flush_timer) = (flush, FlushTimer::Off);
        }
    }

    /// Starts a sync if requests may wait for one, or schedules it by `flush.ms`. If one is running, the next follows it.
    pub fn sync_if_due<A: LogActor>(&mut self, context: &mut Context<A>) {
        let (synced, end) = (self.log.synced_offset(), self.log.end_offset());
        if self.settings.commit_rule == CommitRule::Synced
            || self.flush.is_sync_due(synced, end)
            || self.flush_timer == FlushTimer::Expired
        {
            self.start_sync(context);
        }
        let delay = Duration::from_millis(self.flush.ms.unsigned_abs());
        // Otherwise the sync has begun, or the checkpoint brings one in time.
        let needs_timer = !delay.is_zero() && delay < 2 * self.settings.checkpoint_interval;
        if needs_timer && synced < end && self.flush_timer == FlushTimer::Off {
            self.flush_timer = FlushTimer::Running;
            context.run_later(delay, |actor, context| {
                let keeper = actor.keeper();
                keeper.flush_timer = FlushTimer::Expired;
                keeper.start_sync(context);
            });
        }
    }

    pub fn start_sync<A: LogActor>(&mut self, context: &mut Context<A>) {
        if self.sync == Sync::InFlight {
            return;
        }
        if self.flush_timer == FlushTimer::Expired {
            self.flush_timer = FlushTimer::Off;
        }
        let Some(job) = self.log.begin_sync() else {
            return;
        };
        self.sync = Sync::InFlight;
        let status = self.status.clone();
        let actor = context.address();
        let done = move |covered| {
            status.message_sent();
            actor.do_send(Synced { covered });
        };
        self.workers.syncer.submit(job, Box::new(done));
    }

    fn schedule_checkpoint<A: LogActor>(&mut self, context: &mut Context<A>) {
        if self.checkpoint != Checkpoint::UpToDate {
            return;
        }
        self.checkpoint = Checkpoint::Due;
        let mut delay = self.settings.checkpoint_interval;
        if self.is_journaled && self.settings.commit_rule == CommitRule::Synced {
            delay = (delay * JOURNALED_CHECKPOINT_INTERVALS).mul_f64(1.0 + fastrand::f64());
        } else {
            delay += until_next_slot(delay / CHECKPOINT_SLOTS);
        }
        context.run_later(delay, |actor, context| {
            actor.keeper().checkpoint(context);
        });
    }

    /// A checkpoint only covers what is synced, so with [`CommitRule::Written`] it has to sync first.
    fn checkpoint<A: LogActor>(&mut self, context: &mut Context<A>) {
        if self.settings.commit_rule == CommitRule::Written {
            self.start_sync(context);
            if self.sync == Sync::InFlight {
                self.checkpoint = Checkpoint::AwaitsSync;
                return;
            }
        }
        self.write_checkpoint();
    }

    fn write_checkpoint(&mut self) {
        self.checkpoint = Checkpoint::UpToDate;
        let job = self.log.checkpoint();
        let name = self.status.name().to_owned();
        // A batch syncs the whole file system, and with it the files whose syncs the journal is saving.
        let offered = self.offer_checkpoint((!self.is_journaled).then(|| job.clone()));
        actix_rt::spawn(async move {
            offered.await;
            if job.is_done() {
                return;
            }
            actix_rt::task::spawn_blocking(move || {
                if let Err(error) = job.run() {
                    abort_if_failed_sync(&job.path(), &error);
                    log::error!("partition {name}: can't write the checkpoint: {error}");
                }
            });
        });
    }

    /// Whether the log has changed since its last checkpoint.
    pub fn is_checkpoint_due(&self) -> bool {
        self.checkpoint != Checkpoint::UpToDate
    }

    /// Gives a checkpoint the chance to be written together with others. Its job has to be run afterwards.
    pub fn offer_checkpoint(&self, job: Option<CheckpointJob>) -> impl Future<Output = ()> + use<> {
        let (waiting, ended) = oneshot::channel::<()>();
        if let Some(job) = job {
            self.workers
                .syncer
                .offer_checkpoint(job, Box::new(|| drop(waiting)));
        }
        ended.map(drop)
    }

    /// Deletes the records below `offset`, as the leader has. `offset` must not be above the high watermark.
    pub fn start_at(&mut self, offset: Offset) {
        if offset > self.log.start_offset() {
            let removed = self.log.delete_records_before(offset);
            self.remove(removed);
        }
    }

    /// Deletes old segments. Returns whether the log has changed.
    fn apply_retention(&mut self, now: Timestamp) -> bool {
        let (start, size) = (self.log.start_offset(), self.log.size_bytes());
        self.start_at(
            self.tiering
                .log_start(&self.log)
                .min(self.log.high_watermark()),
        );
        let removed = self.tiering.apply_retention(&mut self.log, now);
        if self.log.start_offset() > start && !self.tiering.is_on() {
            let config = self.log.config();
            log::info!(
                "partition {}: retention deleted offsets {start} to {}, {} bytes (retention.ms={}, retention.bytes={})",
                self.status.name(),
                self.log.start_offset().0 - 1,
                size.saturating_sub(self.log.size_bytes()),
                config.retention_ms.unwrap_or(-1),
                config.retention_bytes.map_or(-1, i128::from),
            );
        }
        self.remove(removed) || self.log.start_offset() > start
    }

    /// Deletes the files on another thread. Returns whether there are any.
    fn remove(&mut self, removed: Result<RemovalJob, LogError>) -> bool {
        let name = self.status.name().to_owned();
        let mut removed = match removed {
            Ok(removed) => removed,
            Err(error) => {
                abort_if_fatal(&error);
                log::error!("partition {name}: can't delete old segments: {error}");
                return false;
            }
        };
        if removed.is_empty() {
            return false;
        }
        if self.tiering.is_on() {
            self.log.keep_producers(&mut removed);
        }
        actix_rt::task::spawn_blocking(move || {
            if let Err(error) = removed.run() {
                abort_if_fatal(&error);
                log::error!("partition {name}: can't delete the files of old segments: {error}");
            }
        });
        true
    }
}

impl Drop for LogKeeper {
    /// An actor that fails doesn't close its log. Followers may have all of its records, so its successor must find them too.
    fn drop(&mut self) {
        if let Err(error) = self.log.pause_direct_writes() {
            log::error!(
                "partition {}: unsynced records are lost, so the process is exiting: {error}",
                self.name()
            );
            std::process::abort();
        }
    }
}

fn until_next_slot(length: Duration) -> Duration {
    let (now_ms, length_ms) = (
        Uptime::now().0.unsigned_abs(),
        length.as_millis().max(1) as u64,
    );
    Duration::from_millis(now_ms.next_multiple_of(length_ms) - now_ms)
}

pub(super) async fn run_blocking<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, LogError> {
    let outcome = actix_rt::task::spawn_blocking(job).await;
    outcome.unwrap_or_else(|panic| Err(LogError::Failed(panic.to_string())))
}
