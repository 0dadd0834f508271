//! The supervisor: starts and ends this node's controller and replicas, and replaces those that have failed.
//!
//! It compares the committed metadata with the replicas that are running, and starts and ends them until both agree.
//! actix doesn't restart an actor that has panicked, so each one holds an `ExitGuard` that reports its end here. A
//! failed replica isn't resumed with its former state: its log is opened from disk, and a new actor takes its place
//! behind the same handle. If it was the leader, the controller raises the leader epoch first. A log that can't be
//! opened takes only its own replica offline; if that led, another in-sync replica takes over.
//!
//! Idle replicas sleep, without an actor. Their state then changes only here, so this mailbox serializes it.
//!
//! `engine::supervision` decides what to do about each event; this module carries it out.
//!
//! The supervisor may fail too. It has no state that the next one couldn't restore from the handles and the metadata.

mod comparison;
mod events;
mod handle;
mod logs;
mod metadata_changes;
mod repair;
mod reports;
mod resources;
mod sleep;
mod takeover;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use tokio::sync::{Semaphore, oneshot};
use tokio_util::sync::DropGuard;

use crate::handle::Handle;
use crate::partition::{
    Closing, Directory, HandleFactory, IsrProposer, LocalTopic, LogKeeper, PartitionFollower,
    PartitionHandle, PartitionLeader, Tiering, Update,
};
use crate::status::{ActorStatus, State};
use klamm_engine::metadata::{MetadataImage, TopicConfig};
use klamm_engine::supervision::{
    Assignment, Cleanup, Effect, IfLost, LastUser, OpenError, Role, Supervision,
};
use klamm_model::{ErrorCode, PartitionId, Refusal, SettledClock, TopicId, lock};
use klamm_storage::lease::Lease;
use klamm_storage::log::{Log, Shutdown};

pub use handle::SupervisorHandle;
pub use resources::{NodeResources, PartitionSettings};

use events::{
    Opened, Released, Settled, controller_exit_guard, corruption_reporter, follow,
    replica_exit_guard,
};
use logs::{open_log, settle_data};
use resources::log_config;
use takeover::find;

/// Logs that are opened at the same time.
const OPENS_MAX: usize = 4;
/// Logs that are removed at the same time.
const REMOVALS_MAX: usize = 4;

/// Damaged logs that are read at the same time.
const EXAMINATIONS_MAX: usize = 4;
/// Most messages are sent regardless of it. Each replica causes a few at most.
const MAILBOX_CAPACITY: usize = 256;

/// A log that is to be opened.
struct Opening {
    id: PartitionId,
    /// How often the replica had failed before.
    restarts: u64,
    last_user: LastUser,
    if_lost: IfLost,
    after: Duration,
}

/// The actor.
pub struct Supervisor {
    resources: Arc<NodeResources>,
    /// For the actors that report to this supervisor, or to the next one.
    me: Handle<Supervisor>,
    core: Supervision,
    /// Of the partitions that the core knows.
    handles: BTreeMap<PartitionId, PartitionHandle>,
    factory: HandleFactory,
    /// As it was last published.
    directory: Directory,
    /// Replicas start with a copy, so that waking up doesn't make them trust a clock that has just jumped.
    retention_clock: SettledClock,
    opens: Arc<Semaphore>,
    removals: Arc<Semaphore>,
    /// The logs whose examination is waiting or under way.
    examined: BTreeSet<PartitionId>,
    examinations: Arc<Semaphore>,
    next_arbiter: usize,
    /// Gets the result when all logs are closed.
    closing: Option<oneshot::Sender<Result<(), Refusal>>>,
    /// Why a log couldn't be closed.
    unclosed: Option<Refusal>,
    status: Arc<ActorStatus>,
    /// Dropped with the supervisor, which makes its service start the next one.
    _alive: DropGuard,
}

impl Supervisor {
    /// Starts and ends replicas until they agree with the metadata.
    fn reconcile(&mut self, image: &MetadataImage, context: &mut Context<Self>) {
        if !self.core.accepts(image) {
            return;
        }
        let obsolete = match self.core.has_seen_metadata() {
            true => Vec::new(),
            false => self.obsolete_replicas(image),
        };
        let Supervisor {
            core,
            handles,
            resources,
            factory,
            ..
        } = self;
        lock(resources.partitions.holds()).configure(image);
        let effects = core.reconcile(image, |id, topic| {
            let (handle, found) = find(resources, factory, id, topic);
            handles.insert(id, handle);
            found
        });
        self.carry_out(effects, None, context);
        for handle in obsolete {
            let (id, found) = (handle.id(), handle.existing_replica(None));
            self.handles.insert(id, handle);
            let effect = self.core.take_over(id, found);
            self.carry_out(effect, None, context);
        }
        self.resources.partitions.reach(image.version());
    }

    /// `log` is for [`Effect::Start`].
    fn carry_out(
        &mut self,
        effects: impl IntoIterator<Item = Effect>,
        mut log: Option<Log>,
        context: &mut Context<Self>,
    ) {
        for effect in effects {
            match effect {
                Effect::Open {
                    id,
                    restarts,
                    config,
                    last_user,
                    if_lost,
                    after,
                } => {
                    let opening = Opening {
                        id,
                        restarts,
                        last_user,
                        if_lost,
                        after,
                    };
                    self.open(opening, &config, context);
                }
                Effect::Start {
                    id,
                    role,
                    restarts,
                    assignment,
                } => {
                    if let Some(log) = log.take() {
                        self.start(id, role, restarts, &assignment, log);
                    }
                }
                Effect::Release { id, restarts } => self.release(id, restarts, context),
                Effect::Update { id, assignment } => self.update(id, &assignment),
                Effect::TakeOffline { id, reason } => self.take_offline(id, reason),
                Effect::StepDown { id } => self.step_down(id),
                Effect::MarkRestarting { id } => self.mark_restarting(id),
                Effect::RaiseEpoch { id, seen, after } => {
                    self.raise_epoch(id, seen, after, context)
                }
                Effect::Examine { id } => self.examine(id, context),
                Effect::GiveUpLog { id, after } => self.give_up_log(id, after, context),
                Effect::Close { id, cleanup } => self.close(id, cleanup),
                Effect::CleanUp { id, cleanup } => self.settle(id, cleanup, context),
                Effect::Sleep { id, restarts } => self.sleep(id, restarts),
                Effect::ShowAsleep { id, asleep } => self.show_asleep(id, asleep),
                Effect::Compare(questions) => self.compare(questions, context),
                Effect::ProposeIsrs {
                    broker_epoch,
                    proposals,
                    after,
                } => self.propose_isrs(broker_epoch, proposals, after, context),
                Effect::Publish(topics) => self.publish(topics),
                Effect::NotifyWaiters => self.resources.partitions.notify_state_change(),
                Effect::AllClosed { well } => self.all_closed(well),
            }
        }
    }

    /// Opens the log on another thread. [`Opened`] follows.
    fn open(&self, opening: Opening, config: &TopicConfig, context: &mut Context<Self>) {
        let Some(handle) = self.handles.get(&opening.id).cloned() else {
            return;
        };
        let Opening { id, restarts, .. } = opening;
        let resources = self.resources.clone();
        let config = log_config(config, &resources.settings);
        let left = match opening.last_user {
            LastUser::LastRun => resources.data_dir.shutdown_of_last_run(),
            LastUser::Replica => Shutdown::Clean,
            LastUser::DeadReplica | LastUser::CorruptReplica => Shutdown::ActorFailed,
        };
        let opens = self.opens.clone();
        let supervisor = context.address();
        actix_rt::spawn(async move {
            // Sleeping for no time would still take a tick of the timer.
            if !opening.after.is_zero() {
                tokio::time::sleep(opening.after).await;
            }
            let lease = Lease::new(handle.lease_log().await);
            let Ok(_turn) = opens.acquire().await else {
                return;
            };
            if let Err(error) = sleep::await_descriptor(&supervisor).await {
                let log = Err(error);
                return supervisor.do_send(Opened { id, restarts, log });
            }
            let open = move || open_log(&resources, &opening, &handle, (config, left), lease);
            let log = match actix_rt::task::spawn_blocking(open).await {
                Ok(log) => log,
                Err(panic) => Err(OpenError::Unavailable(format!(
                    "can't open the log: {panic}"
                ))),
            };
            supervisor.do_send(Opened { id, restarts, log });
        });
    }

    /// Starts the replica. Arbiters take turns.
    fn start(
        &mut self,
        id: PartitionId,
        role: Role,
        restarts: u64,
        assignment: &Assignment,
        mut log: Log,
    ) {
        let Some(handle) = self.handles.get(&id) else {
            return;
        };
        let resources = &self.resources;
        log.set_config(log_config(&assignment.config, &resources.settings));
        let replica = handle.replica_context(
            replica_exit_guard(&self.me, id, restarts),
            corruption_reporter(&self.me, id, restarts),
        );
        let keeper = LogKeeper::new(
            log,
            Tiering::new(
                &replica,
                Arc::new(resources.controller.clone()),
                assignment.config.clone(),
                resources.settings.backs_up,
            ),
            resources.settings.keep,
            self.retention_clock,
            resources.workers.clone(),
            handle.status().clone(),
        );
        let arbiter = &resources.arbiters[self.next_arbiter % resources.arbiters.len()];
        self.next_arbiter += 1;
        match role {
            Role::Leader => {
                let leader = PartitionLeader::new(
                    keeper,
                    assignment,
                    resources.replicator.clone(),
                    IsrProposer::new(
                        Arc::new(resources.controller.clone()),
                        resources.settings.replica_lag_max,
                    ),
                    resources.settings.replica_selector,
                    replica,
                );
                handle.lead(leader, arbiter);
            }
            Role::Follower => {
                let follower = PartitionFollower::new(
                    keeper,
                    assignment,
                    resources.controller.clone(),
                    replica,
                );
                handle.follow(follower, arbiter);
            }
        }
    }

    /// Ends the replica in good order. [`Released`] follows.
    fn release(&self, id: PartitionId, restarts: u64, context: &mut Context<Self>) {
        let Some(handle) = self.handles.get(&id).cloned() else {
            return;
        };
        let supervisor = context.address();
        actix_rt::spawn(async move {
            let age = handle.status().age();
            let closed = handle.clone().close(Closing::Keep).await;
            let closed = closed.map_err(|error| {
                let name = handle.status().name();
                log::error!("partition {name} could not be closed cleanly: {error}");
                (error, age)
            });
            supervisor.do_send(Released {
                id,
                restarts,
                closed,
            });
        });
    }

    fn all_closed(&mut self, well: bool) {
        let refusal = self.unclosed.take().unwrap_or_else(|| {
            let message = "some partitions were offline or not yet rebuilt";
            Refusal::new(ErrorCode::KafkaStorageError, message)
        });
        if let Some(closing) = self.closing.take() {
            let closed = if well { Ok(()) } else { Err(refusal) };
            // An error means that nobody waits for the result any more.
            let _ = closing.send(closed);
        }
    }

    fn update(&self, id: PartitionId, assignment: &Assignment) {
        let Some(handle) = self.handles.get(&id).cloned() else {
            return;
        };
        let update = Update {
            log: log_config(&assignment.config, &self.resources.settings),
            assignment: assignment.clone(),
        };
        actix_rt::spawn(async move { handle.update(update).await });
    }

    /// For the log: `orders-0`, say.
    fn name(&self, id: PartitionId) -> String {
        let handle = self.handles.get(&id);
        handle.map_or_else(|| id.to_string(), |it| it.status().name().to_owned())
    }

    fn take_offline(&self, id: PartitionId, reason: String) {
        if let Some(handle) = self.handles.get(&id) {
            log::error!("partition {} is offline: {reason}", handle.status().name());
            handle.status().offline(reason);
            handle.disconnect();
        }
    }

    fn mark_restarting(&self, id: PartitionId) {
        if let Some(handle) = self.handles.get(&id) {
            handle.disconnect();
            handle.status().restarting();
            let name = handle.status().name();
            log::error!("partition {name} crashed, recovering it from disk");
        }
    }

    fn close(&mut self, id: PartitionId, cleanup: Cleanup) {
        let Some(handle) = self.handles.remove(&id) else {
            return;
        };
        let (resources, removals) = (self.resources.clone(), self.removals.clone());
        actix_rt::spawn(async move {
            let closing = match cleanup {
                Cleanup::KeepData => Closing::Keep,
                Cleanup::DeleteData => Closing::Discard,
            };
            if let Err(error) = handle.clone().close(closing).await {
                let name = handle.status().name();
                log::error!("partition {name} could not be closed cleanly: {error}");
            }
            settle_data(resources, &removals, handle, cleanup).await;
        });
    }

    /// Removes the data if it isn't kept. [`Settled`] follows.
    fn settle(&mut self, id: PartitionId, cleanup: Cleanup, context: &mut Context<Self>) {
        let Some(handle) = self.handles.get(&id).cloned() else {
            return;
        };
        handle.disconnect();
        if cleanup == Cleanup::KeepData {
            self.handles.remove(&id);
        } else {
            let (resources, removals) = (self.resources.clone(), self.removals.clone());
            let supervisor = context.address();
            actix_rt::spawn(async move {
                settle_data(resources, &removals, handle, cleanup).await;
                supervisor.do_send(Settled { id });
            });
        }
    }

    fn publish(&mut self, topics: Vec<TopicId>) {
        for id in topics {
            let Some((topic, config, partitions)) = self.core.published(id) else {
                self.directory.remove(id);
                continue;
            };
            let entry = |id: PartitionId| Some((id.partition, self.handles.get(&id)?.clone()));
            self.directory.insert(LocalTopic {
                name: topic.name.clone(),
                id,
                config,
                partitions: partitions.into_iter().filter_map(entry).collect(),
            });
        }
        self.resources.partitions.publish(self.directory.clone());
    }

    fn start_controller(&self) {
        let restarts = self.resources.controller.status().restarts();
        let exit_guard = controller_exit_guard(&self.me, restarts);
        let resources = &self.resources;
        let settings = resources.changes.clone();
        resources
            .controller
            .start(resources.raft.clone(), settings, exit_guard);
    }
}

impl Actor for Supervisor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.set_mailbox_capacity(MAILBOX_CAPACITY);
        #[cfg(feature = "chaos")]
        self.status.faults.connect(context.address().recipient());
        let controller = &self.resources.controller;
        if !controller.is_alive() {
            if controller.status().state() == State::Running {
                // It failed while no supervisor was running.
                controller.status().restarting();
            }
            self.start_controller();
        }
        self.start_timers(context);
        self.watch_findings(context);
        actix_rt::spawn(follow(self.resources.raft.image(), context.address()));
    }
}

#[cfg(feature = "chaos")]
impl Handler<super::chaos::Fault> for Supervisor {
    type Result = ();

    fn handle(&mut self, fault: super::chaos::Fault, context: &mut Self::Context) {
        super::chaos::apply(fault, self, context);
    }
}
