//! How leaders and followers shut down cleanly. The log is closed on another thread, so the logs of one arbiter are
//! closed at the same time. The actor handles nothing else meanwhile.

use actix::prelude::*;

use super::log_keeper::{LogActor, LogKeeper, refusal, run_blocking};
use super::messages::{Closing, Rested};
use klamm_model::Refusal;
use klamm_storage::syncer::abort_if_fatal;

/// Closes the log, then ends the actor.
pub fn close<A: LogActor>(closing: Closing) -> AtomicResponse<A, Result<(), Refusal>> {
    exclusively(move |actor, _| close_log(actor, closing))
}

/// Closes the log and ends the actor, unless either has something left to do. It also continues if the log can't be
/// closed, as on a full disk.
pub fn sleep<A: LogActor>() -> AtomicResponse<A, Option<Rested>> {
    exclusively(close_idle_log)
}

/// Nothing else of the actor runs from the call of `begin` until its future has ended. A handler can't begin the work
/// itself: between the handler and its atomic response, actix may run a timer or a spawned future, which may change the log.
fn exclusively<A: LogActor, T: 'static>(
    begin: impl FnOnce(&mut A, &mut Context<A>) -> ResponseActFuture<A, T> + 'static,
) -> AtomicResponse<A, T> {
    let work = fut::ready(()).then(|(), actor, context| begin(actor, context));
    AtomicResponse::new(Box::pin(work))
}

fn close_log<A: LogActor>(
    actor: &mut A,
    closing: Closing,
) -> ResponseActFuture<A, Result<(), Refusal>> {
    let job = (closing == Closing::Keep).then(|| actor.keeper().log.begin_close());
    let closed = async move {
        match job.transpose()? {
            Some(job) => run_blocking(move || job.run()).await,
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
    Box::pin(closed)
}

fn close_idle_log<A: LogActor>(
    actor: &mut A,
    context: &mut Context<A>,
) -> ResponseActFuture<A, Option<Rested>> {
    // The timers for this may be longer than the replica has been awake.
    if actor.keeper().take_first_cleanup() {
        LogKeeper::check_retention(actor);
        LogKeeper::check_compaction(actor, context);
    }
    let idle_in = actor.idle_in(context);
    let Some((epoch, summary)) = idle_in.and_then(|epoch| Some((epoch, actor.keeper().summary()?)))
    else {
        return Box::pin(fut::ready(None));
    };
    let keeper = actor.keeper();
    let job = keeper.log.prepare_close();
    let offered = keeper.offer_checkpoint(
        job.ready_checkpoint()
            .filter(|_| keeper.is_checkpoint_due()),
    );
    let closed = async move {
        offered.await;
        run_blocking(move || job.run_or_keep_open()).await
    };
    let closed = closed.into_actor(actor);
    Box::pin(closed.map(move |closed, actor, context| {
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
    }))
}
