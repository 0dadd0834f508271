//! The supervisor's side of a handle: it starts and ends replicas, and lets them sleep.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use actix::dev::channel::channel;
use actix::prelude::*;
use tokio::sync::OwnedMutexGuard;

use super::{PartitionHandle, Shared};
use crate::exit_guard::ExitGuard;
use crate::handle::{Handle, Unavailable};
use crate::partition::gate::Position;
use crate::partition::messages::{
    Close, Closing, DescribeHistory, DescribeTail, Rested, Sleep, Update,
};
use crate::partition::replica::{CorruptionReporter, PartitionGauges, ReplicaContext};
use crate::partition::{LogLeases, PartitionFollower, PartitionLeader, Partitions};
use crate::status::{ActorStatus, Kind, Registry, State};
use klamm_engine::metadata::Partition;
use klamm_engine::replica::LogTail;
use klamm_engine::supervision::{Asleep, ExistingReplica, Role};
use klamm_model::{
    ErrorCode, LeaderEpoch, LogSummary, PartitionEpoch, PartitionId, Refusal, TopicName,
};

/// What all handles of a node are made from.
pub(crate) struct HandleFactory {
    pub mailbox_capacity: usize,
    pub registry: Registry,
    pub leases: LogLeases,
    pub partitions: Partitions,
    /// Asks the supervisor to wake a replica.
    pub alarm: Arc<dyn Fn(PartitionId) + Send + Sync>,
}

impl HandleFactory {
    /// A handle without a replica.
    pub fn handle(&self, id: PartitionId, topic: &TopicName) -> PartitionHandle {
        let gauges = Arc::new(PartitionGauges::new(self.partitions.traffic(), id.topic_id));
        // A group whose topics aren't known yet holds all, and must not stop the compaction of its own state.
        if !topic.as_str().starts_with("__") {
            gauges.demands.follow_holds(self.partitions.holds(), id);
        }
        let name = format!("{topic}-{}", id.partition);
        let status = ActorStatus::new(Kind::PartitionFollower, name, gauges.clone());
        PartitionHandle(Arc::new(Shared {
            id,
            _registration: self.registry.register(status.clone()),
            leader: Handle::new(status.clone(), self.mailbox_capacity),
            follower: Handle::new(status, self.mailbox_capacity),
            gate: Default::default(),
            alarm: self.alarm.clone(),
            askers: Default::default(),
            is_used: Default::default(),
            gauges,
            read_watch: Default::default(),
            log_lease: self.leases.of(id),
        }))
    }
}

impl PartitionHandle {
    /// The context for starting the next replica.
    pub(crate) fn replica_context(
        &self,
        exit_guard: ExitGuard,
        corruption: CorruptionReporter,
    ) -> ReplicaContext {
        ReplicaContext {
            id: self.id(),
            status: self.status().clone(),
            gauges: self.0.gauges.clone(),
            read_watch: self.0.read_watch.clone(),
            exit_guard: exit_guard.of(self.status()),
            corruption,
        }
    }

    /// Starts a leader.
    pub(crate) fn lead(&self, leader: PartitionLeader, arbiter: &ArbiterHandle) {
        self.show_role(Role::Leader);
        self.start(&self.0.leader, leader, arbiter);
    }

    /// Starts a follower.
    pub(crate) fn follow(&self, follower: PartitionFollower, arbiter: &ArbiterHandle) {
        self.show_role(Role::Follower);
        self.start(&self.0.follower, follower, arbiter);
    }

    /// The mailbox has its full capacity at once, since it gets all held messages before the actor runs.
    fn start<A>(&self, handle: &Handle<A>, replica: A, arbiter: &ArbiterHandle)
    where
        A: Actor<Context = Context<A>> + Send,
    {
        let (sender, mailbox) = channel(self.mailbox_capacity());
        arbiter.spawn_fn(move || drop(Context::with_receiver(mailbox).run(replica)));
        handle.connect(Addr::new(sender));
        self.0.gate.open(self);
    }

    fn show_role(&self, role: Role) {
        self.status().set_kind(match role {
            Role::Leader => Kind::PartitionLeader,
            Role::Follower => Kind::PartitionFollower,
        });
    }

    /// There is no replica any more, running or asleep. Held messages are refused.
    pub(crate) fn disconnect(&self) {
        self.disconnect_actor();
        self.0.gate.open(self);
        self.0.read_watch.clear();
    }

    fn disconnect_actor(&self) {
        self.0.leader.disconnect();
        self.0.follower.disconnect();
    }

    /// Without a running replica nothing happens: the next one starts with the present metadata.
    pub(crate) async fn update(&self, update: Update) {
        let _ = self.command(update).await;
    }

    /// `None` unless a follower runs in this epoch.
    pub(crate) async fn log_tail(&self, epoch: LeaderEpoch) -> Option<LogTail> {
        self.0.follower.ask(DescribeTail(epoch)).await.ok()?
    }

    /// `None` unless the replica follows. It wakes up for this.
    pub(crate) async fn log_history(&self) -> Option<LogTail> {
        let _asker = self.awake(Role::Follower).await.ok()?;
        self.0.follower.ask(DescribeHistory).await.ok()
    }

    async fn command<M>(&self, message: M) -> Result<M::Result, Unavailable>
    where
        M: Message<Result: Send> + Send + 'static,
        PartitionLeader: Handler<M>,
        PartitionFollower: Handler<M>,
    {
        match self.running_role() {
            Some(Role::Leader) => self.0.leader.command(message).await,
            _ => self.0.follower.command(message).await,
        }
    }

    /// Waits until nobody uses the log's directory: neither a replica nor a job that a failed replica or an earlier
    /// supervisor has left behind. Keeps all others out until the lease is dropped.
    pub(crate) async fn lease_log(&self) -> OwnedMutexGuard<()> {
        self.0.log_lease.clone().lock_owned().await
    }

    /// Ends the replica in good order. Requests that are still in its mailbox fail with [`Unavailable::Lost`].
    pub(crate) async fn close(self, closing: Closing) -> Result<(), Refusal> {
        let closed = self.command(Close(closing)).await;
        self.disconnect();
        match closed {
            Ok(closed) => closed,
            Err(Unavailable::Absent) => Ok(()),
            Err(why) => Err(self.refusal(why, ErrorCode::ThrottlingQuotaExceeded)),
        }
    }

    /// Whether records were written or read since the last call.
    pub(crate) fn take_used(&self) -> bool {
        self.0.is_used.swap(false, Relaxed)
    }

    /// Closes the gate, unless somebody waits for an answer of the replica. [`Self::fall_asleep`] must follow if it did.
    pub(crate) fn hold_messages(&self) -> bool {
        let mut gate = self.0.gate.lock();
        let role = self
            .running_role()
            .filter(|_| self.0.askers.load(SeqCst) == 0);
        role.inspect(|role| gate.position = Position::FallingAsleep(*role))
            .is_some()
    }

    /// Tells the replica to sleep. The gate stays closed if it does, and [`Self::stay_asleep`] must follow.
    pub(crate) async fn fall_asleep(&self) -> Result<Option<Rested>, Unavailable> {
        let rested = self.command(Sleep).await;
        match rested {
            Ok(Some(_)) => self.disconnect_actor(),
            Ok(None) | Err(_) => self.0.gate.open(self),
        }
        rested
    }

    /// The replica has fallen asleep in this epoch, and its summary is stored.
    pub(crate) fn stay_asleep(&self, summary: LogSummary, epoch: LeaderEpoch) {
        let mut gate = self.0.gate.lock();
        if let Position::FallingAsleep(role) = gate.position {
            let (leader, summary) = (self.gauges().leader(), Some(summary));
            gate.position = Position::Asleep(Asleep {
                role,
                leader,
                epoch,
                summary,
            });
        }
    }

    /// Answers requests from this state, or holds them, until the next replica starts.
    pub(crate) fn show_asleep(&self, asleep: Asleep) {
        self.show_role(asleep.role);
        self.0.gate.lock().position = Position::Asleep(asleep);
        if let Some(log) = &asleep.summary {
            self.0.gauges.update_asleep(&asleep, log);
            self.0.read_watch.publish_summary(asleep.epoch, log);
            self.status().sleeping();
        } else {
            self.0.read_watch.clear();
        }
    }

    /// Whether a message waits for the replica to wake up.
    pub(crate) fn holds_messages(&self) -> bool {
        self.0.gate.lock().holds_messages()
    }

    /// Tells the next supervisor that the sleeping leader has proposed an ISR.
    pub(crate) fn note_proposal(&self, based_on: PartitionEpoch) {
        self.0.gate.lock().proposed_in = Some(based_on);
    }

    /// What an earlier supervisor has left here. `partition` is its entry in the current metadata.
    pub(crate) fn existing_replica(&self, partition: Option<&Partition>) -> ExistingReplica {
        let (status, gate) = (self.status(), self.0.gate.lock());
        let restarts = status.restarts();
        let is_proposing = partition.is_some_and(|it| gate.proposed_in == Some(it.partition_epoch));
        match (gate.position, self.running_role()) {
            (Position::FallingAsleep(role), _) => ExistingReplica::FallingAsleep { role, restarts },
            (Position::Asleep(Asleep { summary, .. }), _) if !is_proposing => {
                ExistingReplica::Asleep {
                    summary,
                    is_needed: gate.holds_messages(),
                    restarts,
                }
            }
            (_, Some(role)) => ExistingReplica::Running { role, restarts },
            _ if status.state() == State::Offline => ExistingReplica::Offline { restarts },
            _ => ExistingReplica::Dead {
                restarts,
                age: status.age(),
            },
        }
    }
}
