//! Hands a log that is dirty enough to the [`Cleaner`](klamm_storage::cleaner::Cleaner).
//!
//! The cleaner's thread works on copies of the segments, and asks the log's actor to replace each segment that it has
//! cleaned ([`Cleaning`]).

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;

use super::{LogActor, LogKeeper};
use crate::status::ActorStatus;
use klamm_model::{Now, Offset};
use klamm_storage::cleaner::{LogOwner, ReplaceReply};
use klamm_storage::log::{CompactionOutcome, LogError, Replacement};
use klamm_storage::syncer::abort_if_fatal;

/// How soon a log notices that the cleaner's backoff has become shorter.
const BACKOFF_STEP: Duration = Duration::from_secs(15);

#[derive(PartialEq)]
pub(super) enum CompactionState {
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

impl LogKeeper {
    /// Waits for the rest of the cleaner's backoff, which may change meanwhile, and then checks the log.
    pub(super) fn schedule_compaction<A: LogActor>(
        &mut self,
        waited: Duration,
        context: &mut Context<A>,
    ) {
        let rest = self
            .workers
            .cleaner
            .settings()
            .backoff
            .saturating_sub(waited);
        self.timers
            .run_later(context, rest.min(BACKOFF_STEP), move |actor, context| {
                if rest > BACKOFF_STEP {
                    return actor
                        .keeper()
                        .schedule_compaction(waited + BACKOFF_STEP, context);
                }
                Self::check_compaction(actor, context);
                actor.keeper().schedule_compaction(Duration::ZERO, context);
            });
    }

    pub fn check_compaction<A: LogActor>(actor: &mut A, context: &mut Context<A>) {
        let replicated_to = actor.replicated_to();
        actor.keeper().compact(replicated_to, context);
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
}
