//! How leaders and followers shut down cleanly. The log is closed on another thread, so the logs of one arbiter are
//! closed at the same time. The actor handles nothing else meanwhile.

use std::future::ready;

use actix::prelude::*;

use super::log_keeper::{refusal, LogActor, LogKeeper};
use super::messages::{Closing, Rested};
use klamm_model::Refusal;
use klamm_storage::log::LogError;
use klamm_storage::syncer::abort_if_fatal;

/// Closes the log, then ends the actor.
pub fn close<A: LogActor>(
    actor: &mut A,
    closing: Closing,
) -> AtomicResponse<A, Result<(), Refusal>> {
    let job = (closing == Closing::Keep).then(|| actor.keeper().log.begin_close());
    let closed = async move {
        match job.transpose()? {
            Some(job) => on_another_thread(move || job.run()).await,
            None => Ok(()),
        }
    };
    let closed = closed.into_actor(actor).map(move |closed, actor, context| {
        // Only now: a context that has stopped sends no answer.
        context.stop();
        closed.map_err(|error| refusal(actor.keeper().name(), "close the log", &error))?;
        if closing == Closing::Keep {
            actor.log_closed();
        }
        Ok(())
    });
    AtomicResponse::new(Box::pin(closed))
}

/// Closes the log and ends the actor, unless either has something left to do. It also continues if the log can't be
/// closed, as on a full disk.
pub fn sleep<A: LogActor>(
    actor: &mut A,
    context: &mut Context<A>,
) -> AtomicResponse<A, Option<Rested>> {
    // The timers for this may be longer than the replica has been awake.
    if actor.keeper().take_first_cleanup() {
        LogKeeper::check_retention(actor);
        LogKeeper::check_compaction(actor, context);
    }
    let idle_in = actor.idle_in(context);
    let Some((epoch, summary)) = idle_in.and_then(|epoch| Some((epoch, actor.keeper().summary()?)))
    else {
        return AtomicResponse::new(Box::pin(ready(None).into_actor(actor)));
    };
    let job = actor.keeper().log.prepare_close();
    let closed = on_another_thread(move || job.run_or_keep_open()).into_actor(actor);
    AtomicResponse::new(Box::pin(closed.map(move |closed, actor, context| {
        if let Err(error) = closed {
            abort_if_fatal(&error);
            let keeper = actor.keeper();
            if keeper.error_log.allows() {
                log::warn!(
                    "partition {}: can't close the idle log, so it stays open: {error}",
                    keeper.name()
                );
            }
            return None;
        }
        context.stop();
        actor.fell_asleep();
        Some(Rested { summary, epoch })
    })))
}

async fn on_another_thread(
    job: impl FnOnce() -> Result<(), LogError> + Send + 'static,
) -> Result<(), LogError> {
    let done = actix_rt::task::spawn_blocking(job).await;
    done.unwrap_or_else(|panic| Err(LogError::Failed(panic.to_string())))
}
