//! Reports the end of an actor to its supervisor, and its cause to the actor's status.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::status::ActorStatus;

/// An actor is dropped right after its panic. An older one was caught, and has nothing to do with it.
const PANIC_AGE_MAX: Duration = Duration::from_secs(1);

thread_local! {
    static LAST_PANIC: Cell<Option<(Instant, String)>> = const { Cell::new(None) };
}

/// From now on, guards know the messages of panics. They are still printed as before.
pub fn remember_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        let message = format!("panic: {}", panic_message(panic.payload()));
        _ = LAST_PANIC.try_with(|last| last.set(Some((Instant::now(), message))));
    }));
}

/// The text of a panic's payload.
pub(crate) fn panic_message(panic: &dyn std::any::Any) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let literal = panic.downcast_ref::<&str>().copied();
    formatted.or(literal).unwrap_or("no message")
}

/// Calls back when it is dropped, unless the actor has released it. actix neither restarts an actor that has
/// panicked nor tells anybody, so the actor holds one of these.
pub struct ExitGuard {
    on_exit: Option<Box<dyn FnOnce() + Send>>,
}

impl ExitGuard {
    /// `on_exit` runs on the actor's thread, perhaps while it panics.
    pub fn new(on_exit: impl FnOnce() + Send + 'static) -> ExitGuard {
        ExitGuard {
            on_exit: Some(Box::new(on_exit)),
        }
    }

    /// Also records the cause as the last failure of this actor.
    #[must_use]
    pub fn of(mut self, status: &Arc<ActorStatus>) -> ExitGuard {
        let (status, report) = (status.clone(), self.on_exit.take());
        ExitGuard::new(move || {
            let panic = LAST_PANIC.try_with(Cell::take).ok().flatten();
            match panic.filter(|(at, _)| at.elapsed() <= PANIC_AGE_MAX) {
                Some((_, message)) => status.failed(message),
                None => status.failed("it stopped unexpectedly".into()),
            }
            report.into_iter().for_each(|report| report());
        })
    }

    /// The actor ends in good order: nothing is reported.
    pub fn release(&mut self) {
        self.on_exit = None;
    }
}

impl Drop for ExitGuard {
    fn drop(&mut self) {
        if let Some(on_exit) = self.on_exit.take() {
            on_exit();
        }
    }
}
