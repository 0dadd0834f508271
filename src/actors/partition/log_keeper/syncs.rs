//! Syncs the log on another thread ([`Syncer`](klamm_storage::syncer::Syncer)).
//!
//! An append only writes to memory: the page cache, or the tail cache. One sync runs at a time, and covers everything that
//! was appended before it began. If more was appended meanwhile, the next sync follows. So the slower the disk, the more
//! appends share a sync.
//! With [`CommitRule::Written`] only checkpoints and [`FlushLimits`] cause a sync.
//!
//! A sync that can't begin, because the disk is full or no file descriptor is free, is tried again with the next append or
//! after [`SYNC_RETRY_DELAY`].

use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;

use super::{Checkpoint, LogActor, LogKeeper};
use klamm_engine::replica::{CommitRule, FlushLimits};
use klamm_model::{ErrorCode, Offset, Refusal};
use klamm_storage::log::SyncPoint;

/// How soon a sync that couldn't begin is tried again when nothing is appended.
const SYNC_RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(PartialEq)]
pub(super) enum Sync {
    Idle,
    InFlight,
}

#[derive(PartialEq)]
pub(super) enum SyncRetry {
    /// The last sync succeeded.
    Off,
    Scheduled,
    Running,
}

/// For `flush.ms`.
#[derive(PartialEq)]
pub(super) enum FlushTimer {
    Off,
    Running,
    /// Until the next sync begins.
    Expired,
}

/// A sync has succeeded or couldn't begin. A sync that fails halfway ends the process.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Synced {
    covered: io::Result<SyncPoint>,
}

impl LogKeeper {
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

    /// Starts a sync, unless one is running or everything is on disk.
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
        let address = || Arc::new(context.address().recipient());
        let actor = self.synced_to.get_or_insert_with(address).clone();
        let done = move |covered| {
            status.message_sent();
            actor.do_send(Synced { covered });
        };
        self.workers.syncer.submit(job, Box::new(done));
    }
}
