//! Services: the long-lived tasks of a node, each with a name and a supervisor.
//!
//! A service is an async function. If it panics or returns an error, it is called again after a pause, or the process
//! ends ([`OnFailure`]). What the function has captured survives a restart, and its local variables don't. If it
//! returns without an error, its work is done.
//!
//! Each service is listed among the actors, with the kind `service`, and takes the same injected faults.
//! [ADR 0039](../../docs/internals/adr/0039-services.md) has the reasons.

mod runner;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::{Actor, Addr, ArbiterHandle};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::handle::Handle;
use crate::status::{ActorStatus, Kind, Registration, Registry, State};
use klamm_model::lock;
use runner::{LastFailure, Runner};

pub use runner::guarded;

/// The gauge of a service that has failed: when it last did, in milliseconds since 1970.
pub const FAILED_AT_GAUGE: &str = "failed_at_ms";

/// How long a service may take to stop. Then its future is dropped.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// What happens when a service panics or returns an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnFailure {
    /// It starts again, after a pause that grows while it keeps failing.
    Restart,
    /// The node stops, and the process ends with an error ([`Services::fatal_failure`]).
    Exit,
}

/// What a service may return: `()`, or a `Result` whose error is its failure.
pub trait Outcome: 'static {
    /// The error is the reason for the log.
    fn into_result(self) -> Result<(), String>;
}

impl Outcome for () {
    fn into_result(self) -> Result<(), String> {
        Ok(())
    }
}

impl<E: Display + 'static> Outcome for Result<(), E> {
    fn into_result(self) -> Result<(), String> {
        self.map_err(|error| error.to_string())
    }
}

/// Services that stop together, in the reverse order of their start. Clones share them.
#[derive(Clone)]
pub struct Services {
    registry: Registry,
    /// In the order of their start.
    started: Arc<Mutex<Vec<Started>>>,
    fatal_failure: watch::Sender<Option<String>>,
}

impl Services {
    /// An empty set, whose services will be listed in `registry`.
    pub fn new(registry: &Registry) -> Services {
        Services {
            registry: registry.clone(),
            started: Arc::default(),
            fatal_failure: watch::Sender::new(None),
        }
    }

    /// Another set of the same node, for services that stop at another time.
    pub fn new_set(&self) -> Services {
        Services {
            started: Arc::default(),
            ..self.clone()
        }
    }

    /// The list of this node's actors and services.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Starts a service on the current arbiter. To stop it, its future is dropped. The name is unique in the node, and
    /// in snake case.
    pub fn start<R: Outcome>(
        &self,
        name: &str,
        on_failure: OnFailure,
        run: impl AsyncFnMut() -> R + 'static,
    ) {
        self.start_graceful(name, on_failure, until_stopped(run));
    }

    /// Starts a service that has work to finish when it stops. It gets five seconds to return after its token is
    /// cancelled.
    pub fn start_graceful<R: Outcome>(
        &self,
        name: &str,
        on_failure: OnFailure,
        run: impl AsyncFnMut(CancellationToken) -> R + 'static,
    ) {
        self.add(name, on_failure).spawn(Box::new(run));
    }

    /// Like [`start`](Self::start), on another arbiter.
    pub fn start_on<R: Outcome>(
        &self,
        arbiter: &ArbiterHandle,
        name: &str,
        on_failure: OnFailure,
        run: impl AsyncFnMut() -> R + Send + 'static,
    ) {
        let runner = self.add(name, on_failure);
        arbiter.spawn_fn(move || runner.spawn(Box::new(until_stopped(run))));
    }

    /// Starts an actor now, and a service on `arbiter` that replaces it whenever it ends. The actor must hold the guard
    /// that `start` gets. If only the service fails, the actor continues.
    pub fn keep_alive<A: Actor>(
        &self,
        arbiter: &ArbiterHandle,
        name: &str,
        actor: Handle<A>,
        mut start: impl FnMut(DropGuard) -> Addr<A> + Send + 'static,
    ) {
        let mut start = move |actor: &Handle<A>| {
            let ended = CancellationToken::new();
            actor.connect(start(ended.clone().drop_guard()));
            ended
        };
        let mut running = Some(start(&actor));
        self.start_on(arbiter, name, OnFailure::Restart, async move || {
            let ended = running.get_or_insert_with(|| start(&actor));
            ended.cancelled().await;
            running = None;
            actor.disconnect();
            if actor.status().state() == State::Stopped {
                return Ok(());
            }
            actor.status().failed("it crashed".into());
            actor.status().restarting();
            Err("its actor crashed")
        });
    }

    fn add(&self, name: &str, on_failure: OnFailure) -> Runner {
        let last_failure = Arc::new(LastFailure::default());
        let status = ActorStatus::new(Kind::Service, name.to_owned(), last_failure.clone());
        let started = Started {
            _registration: self.registry.register(status.clone()),
            status: status.clone(),
            stop: CancellationToken::new(),
            abort: CancellationToken::new(),
            ended: CancellationToken::new(),
        };
        let runner = Runner {
            status,
            last_failure,
            on_failure,
            fatal_failure: self.fatal_failure.clone(),
            stop: started.stop.clone(),
            abort: started.abort.clone(),
            _running: started.ended.clone().drop_guard(),
        };
        lock(&self.started).push(started);
        runner
    }

    /// Stops the service of this name, if the set has one, and removes it from the list of actors.
    pub async fn stop(&self, name: &str) {
        let found = {
            let mut started = lock(&self.started);
            let index = started.iter().position(|it| it.status.name() == name);
            index.map(|index| started.remove(index))
        };
        if let Some(service) = found {
            service.stop().await;
        }
    }

    /// Stops the services one by one, the newest first.
    pub async fn stop_all(&self) {
        let newest = || lock(&self.started).pop();
        while let Some(service) = newest() {
            service.stop().await;
        }
    }

    /// Waits until a service with [`OnFailure::Exit`] has failed, in any set of the node. Returns its name and reason.
    pub async fn fatal_failure(&self) -> String {
        let mut failure = self.fatal_failure.subscribe();
        let failure = failure.wait_for(Option::is_some).await;
        // The sender is in `self`, so the wait can't fail.
        failure.ok().and_then(|it| it.clone()).unwrap_or_default()
    }
}

fn until_stopped<R: Outcome>(
    mut run: impl AsyncFnMut() -> R,
) -> impl AsyncFnMut(CancellationToken) -> Result<(), String> {
    async move |stop: CancellationToken| {
        let outcome = stop.run_until_cancelled(run()).await;
        outcome.map_or(Ok(()), Outcome::into_result)
    }
}

/// The set's side of a service.
struct Started {
    status: Arc<ActorStatus>,
    /// Asks the service to return.
    stop: CancellationToken,
    /// Drops its future.
    abort: CancellationToken,
    ended: CancellationToken,
    _registration: Registration,
}

impl Started {
    async fn stop(self) {
        let _abort = self.abort.drop_guard();
        self.stop.cancel();
        if timeout(STOP_TIMEOUT, self.ended.cancelled()).await.is_err() {
            let (name, seconds) = (self.status.name(), STOP_TIMEOUT.as_secs());
            log::warn!("service {name} didn't stop within {seconds} s and is aborted");
        }
    }
}
