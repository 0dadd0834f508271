//! The timers that stay while a replica handles many messages.
//!
//! Whatever wakes an actor, actix polls each of its timers. A leader has four that are seconds away, and is woken twice for
//! each request. So these timers wait in tasks of their own, and send a message.

use std::time::Duration;

use actix::prelude::*;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::LogActor;

/// Dropping them cancels them.
#[derive(Default)]
pub struct Timers(JoinSet<()>);

/// A timer has expired, and this is its job.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Due<A: Actor<Context = Context<A>>>(Box<Job<A>>);

type Job<A> = dyn FnOnce(&mut A, &mut Context<A>) + Send;

impl<A: LogActor> Due<A> {
    pub fn run(self, actor: &mut A, context: &mut Context<A>) {
        (self.0)(actor, context);
    }
}

impl Timers {
    /// Like [`AsyncContext::run_later`].
    pub fn run_later<A: LogActor>(
        &mut self,
        context: &Context<A>,
        delay: Duration,
        job: impl FnOnce(&mut A, &mut Context<A>) + Send + 'static,
    ) {
        // Frees the tasks of expired timers.
        while self.0.try_join_next().is_some() {}
        let (actor, timer) = (context.address(), sleep(delay));
        self.0.spawn_local(async move {
            timer.await;
            actor.do_send(Due(Box::new(job)));
        });
    }
}
