//! [`LogKeeper`]: what leaders and followers do alike with their log: syncs, checkpoints, retention, compaction.

mod checkpoints;
mod compaction;
mod retention;
mod syncs;
mod timers;

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;

use super::tiering::Tiering;
use crate::log_limiter::LogLimiter;
use crate::status::ActorStatus;
use klamm_engine::replica::{CommitRule, FlushLimits};
use klamm_model::{ErrorCode, LeaderEpoch, LogSummary, Offset, Refusal, SettledClock, Timestamp};
use klamm_storage::cleaner::Cleaner;
use klamm_storage::log::{Log, LogError};
use klamm_storage::syncer::{Syncer, abort_if_fatal};

use checkpoints::Checkpoint;
use compaction::CompactionState;
use syncs::{FlushTimer, Sync, SyncRetry};
use timers::Timers;

pub use compaction::Cleaning;
pub use syncs::Synced;
pub use timers::Due;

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
    pub timers: Timers,
    retention_clock: SettledClock,
    workers: LogWorkers,
    sync: Sync,
    /// The actor, from its first sync on. A new address for each sync would take two allocations.
    synced_to: Option<Arc<Recipient<Synced>>>,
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

/// An actor that owns a log.
pub trait LogActor:
    Actor<Context = Context<Self>> + Handler<Synced> + Handler<Cleaning> + Handler<Due<Self>>
{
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
            timers: Timers::default(),
            retention_clock,
            workers,
            sync: Sync::Idle,
            synced_to: None,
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
        self.schedule_retention(context);
        self.schedule_compaction(Duration::ZERO, context);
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

    /// The partition's name.
    pub fn name(&self) -> &str {
        self.status.name()
    }

    /// To be called after each append.
    pub fn appended<A: LogActor>(&mut self, context: &mut Context<A>) {
        self.sync_if_due(context);
        self.schedule_checkpoint(context);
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

pub(super) async fn run_blocking<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, LogError> {
    let outcome = actix_rt::task::spawn_blocking(job).await;
    outcome.unwrap_or_else(|panic| Err(LogError::Failed(panic.to_string())))
}
