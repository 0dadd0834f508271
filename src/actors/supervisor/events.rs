//! The messages that the supervisor handles, and the guards that send some of them.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use tokio::sync::{oneshot, watch};

use super::Supervisor;
use crate::exit_guard::ExitGuard;
use crate::handle::Handle;
use crate::partition::CorruptionReporter;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::supervision::OpenError;
use klamm_model::{ErrorCode, PartitionId, Refusal};
use klamm_storage::log::Log;

/// Reports a failed controller, which had been restarted this often before.
pub(super) fn controller_exit_guard(supervisor: &Handle<Supervisor>, restarts: u64) -> ExitGuard {
    let supervisor = supervisor.clone();
    ExitGuard::new(move || supervisor.notify(ControllerDied { restarts }))
}

/// Reports a failed replica. `restarts` is how often it had failed before.
pub(super) fn replica_exit_guard(
    supervisor: &Handle<Supervisor>,
    id: PartitionId,
    restarts: u64,
) -> ExitGuard {
    let supervisor = supervisor.clone();
    ExitGuard::new(move || supervisor.notify(ReplicaDied { id, restarts }))
}

/// Reports that the log of a replica is corrupt.
pub(super) fn corruption_reporter(
    supervisor: &Handle<Supervisor>,
    id: PartitionId,
    restarts: u64,
) -> CorruptionReporter {
    let supervisor = supervisor.clone();
    CorruptionReporter::new(move |reason| {
        supervisor.notify(Corrupt {
            id,
            restarts,
            reason,
        })
    })
}

impl Supervisor {
    /// For messages that were sent without the handle, which would have counted them.
    fn count_message(&self) {
        self.status.message_sent();
        self.status.message_handled();
    }
}

/// Sends the supervisor the latest metadata whenever they have changed. It may skip some.
pub(super) async fn follow(
    mut images: watch::Receiver<Arc<MetadataImage>>,
    supervisor: Addr<Supervisor>,
) {
    loop {
        let image = images.borrow_and_update().clone();
        if supervisor.send(Reconcile(image)).await.is_err() || images.changed().await.is_err() {
            return;
        }
    }
}

/// The metadata have changed.
#[derive(Message)]
#[rtype(result = "()")]
struct Reconcile(Arc<MetadataImage>);

impl Handler<Reconcile> for Supervisor {
    type Result = ();

    fn handle(&mut self, Reconcile(image): Reconcile, context: &mut Self::Context) {
        self.count_message();
        self.reconcile(&image, context);
    }
}

/// A log was opened, or couldn't be.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Opened {
    pub id: PartitionId,
    pub restarts: u64,
    pub log: Result<Log, OpenError>,
}

impl Handler<Opened> for Supervisor {
    type Result = ();

    fn handle(&mut self, Opened { id, restarts, log }: Opened, context: &mut Self::Context) {
        self.count_message();
        if let Err(OpenError::Corrupt(reason)) = &log {
            self.resources.findings.suspect(id, reason.clone());
        }
        let (log, opened) = match log {
            Ok(log) => (Some(log), Ok(())),
            Err(reason) => (None, Err(reason)),
        };
        let mut effects = self.core.opened(id, restarts, opened);
        // Before it can fall asleep again.
        if self.resources.findings.is_damaged(id) {
            effects.extend(self.core.damaged(id));
        }
        self.carry_out(effects, log, context);
    }
}

/// A replica has closed its log, or couldn't.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Released {
    pub id: PartitionId,
    pub restarts: u64,
    /// If it couldn't: why, and how long it had been running.
    pub closed: Result<(), (Refusal, Duration)>,
}

impl Handler<Released> for Supervisor {
    type Result = ();

    fn handle(&mut self, released: Released, context: &mut Self::Context) {
        self.count_message();
        let Released {
            id,
            restarts,
            closed,
        } = released;
        let closed = closed.map_err(|(refusal, age)| {
            self.unclosed = Some(refusal);
            age
        });
        let effects = self.core.released(id, restarts, closed);
        self.carry_out(effects, None, context);
    }
}

/// The data of a former replica is removed.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Settled {
    pub id: PartitionId,
}

impl Handler<Settled> for Supervisor {
    type Result = ();

    fn handle(&mut self, Settled { id }: Settled, context: &mut Self::Context) {
        self.count_message();
        let effect = self.core.cleaned_up(id);
        if effect.is_none() {
            self.handles.remove(&id);
        }
        self.carry_out(effect, None, context);
    }
}

/// The log of a replica is corrupt.
#[derive(Message)]
#[rtype(result = "()")]
struct Corrupt {
    id: PartitionId,
    restarts: u64,
    reason: String,
}

impl Handler<Corrupt> for Supervisor {
    type Result = ();

    fn handle(&mut self, corrupt: Corrupt, context: &mut Self::Context) {
        self.status.message_handled();
        let Corrupt {
            id,
            restarts,
            reason,
        } = corrupt;
        let effect = self.core.corrupt(id, restarts);
        if effect.is_some() {
            let name = self.name(id);
            log::error!("partition {name}: {reason}; repairing the log from other replicas");
            self.resources.findings.suspect(id, reason);
        }
        self.carry_out(effect, None, context);
    }
}

/// A replica has failed.
///
/// The message may be late: if the former supervisor had failed too, this one has found out for itself, and has
/// restarted the replica since. `restarts` tells the core whether that is so.
#[derive(Message)]
#[rtype(result = "()")]
struct ReplicaDied {
    id: PartitionId,
    restarts: u64,
}

impl Handler<ReplicaDied> for Supervisor {
    type Result = ();

    fn handle(&mut self, ReplicaDied { id, restarts }: ReplicaDied, context: &mut Self::Context) {
        self.status.message_handled();
        let age = self.handles.get(&id).map(|handle| handle.status().age());
        let effects = self.core.died(id, restarts, age.unwrap_or_default());
        self.carry_out(effects, None, context);
    }
}

/// The controller has failed. May be late, like [`ReplicaDied`].
#[derive(Message)]
#[rtype(result = "()")]
struct ControllerDied {
    restarts: u64,
}

impl Handler<ControllerDied> for Supervisor {
    type Result = ();

    fn handle(&mut self, died: ControllerDied, _: &mut Self::Context) {
        self.status.message_handled();
        let controller = &self.resources.controller;
        if controller.status().restarts() == died.restarts {
            controller.disconnect();
            controller.status().restarting();
            log::error!("the controller crashed, restarting it");
            self.start_controller();
        }
    }
}

/// Ends all actors in good order. Fails if a log couldn't be closed.
#[derive(Message)]
#[rtype(result = "Result<(), Refusal>")]
pub(super) struct Close;

impl Handler<Close> for Supervisor {
    type Result = ResponseFuture<Result<(), Refusal>>;

    fn handle(&mut self, _: Close, context: &mut Self::Context) -> Self::Result {
        let (closing, closed) = oneshot::channel();
        self.closing = Some(closing);
        self.unclosed = None;
        if !self.core.has_seen_metadata() {
            // It hasn't handled the first image yet.
            let image = self.resources.raft.image().borrow().clone();
            self.reconcile(&image, context);
        }
        let effects = self.core.close();
        self.carry_out(effects, None, context);
        let controller = self.resources.controller.clone();
        Box::pin(async move {
            controller.close().await;
            // An error means that the supervisor has failed.
            closed.await.unwrap_or_else(|_| {
                let message = "the supervisor stopped while closing the logs";
                Err(Refusal::new(ErrorCode::KafkaStorageError, message))
            })
        })
    }
}
