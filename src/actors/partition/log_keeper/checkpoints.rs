//! Writes the log's recovery point some time after an append.

use std::time::Duration;

use actix::prelude::*;
use futures_util::FutureExt;
use tokio::sync::oneshot;

use super::{LogActor, LogKeeper, Sync};
use klamm_engine::replica::CommitRule;
use klamm_model::Uptime;
use klamm_storage::checkpoint::CheckpointJob;
use klamm_storage::syncer::abort_if_failed_sync;

/// Journaled logs checkpoint less often, since the journal can restore their latest records. They wait for this many
/// intervals, and up to as many again at random, so that they don't all write at once.
const JOURNALED_CHECKPOINT_INTERVALS: u32 = 4;

/// The checkpoints of other logs fall due at this many points of time per interval, so that they can be written together.
const CHECKPOINT_SLOTS: u32 = 10;

#[derive(PartialEq)]
pub(super) enum Checkpoint {
    UpToDate,
    Due,
    /// It is written when the running sync has ended.
    AwaitsSync,
}

impl LogKeeper {
    pub(super) fn schedule_checkpoint<A: LogActor>(&mut self, context: &mut Context<A>) {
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
        self.timers.run_later(context, delay, |actor, context| {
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

    pub(super) fn write_checkpoint(&mut self) {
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
}

fn until_next_slot(length: Duration) -> Duration {
    let (now_ms, length_ms) = (
        Uptime::now().0.unsigned_abs(),
        length.as_millis().max(1) as u64,
    );
    Duration::from_millis(now_ms.next_multiple_of(length_ms) - now_ms)
}
