//! The actor: one coordinator, for one leader epoch of its partition.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::prelude::*;

use super::load::load;
use super::writes::Write;
use super::{Coordinators, HostedCore, Participants, Ticket};
use crate::exit_guard::ExitGuard;
use crate::partition::{PartitionHandle, Partitions};
use crate::status::{ActorStatus, Gauges, values_in_words};
use klamm_engine::coordinator::{Effect, EffectOf, LoadedPartition, Markers};
use klamm_model::{ErrorCode, LeaderEpoch, Now, Refusal, Uptime, lock};

/// How often the gauges are updated.
const GAUGES_INTERVAL: Duration = Duration::from_secs(1);

/// Where a coordinator keeps its records.
pub(super) struct CoordinatedPartition {
    pub handle: PartitionHandle,
    /// The coordinator ends with this leader epoch.
    pub epoch: LeaderEpoch,
    /// The topic's `max.message.bytes`, as of the latest decision.
    pub batch_bytes_max: usize,
    /// The replicas of this node, which have the topic's current configs.
    pub partitions: Partitions,
    pub topic: &'static str,
    pub participants: Arc<dyn Participants>,
}

impl CoordinatedPartition {
    fn update_batch_bytes_max(&mut self) {
        if let Some(topic) = self.partitions.current().topic(self.topic) {
            self.batch_bytes_max = usize::try_from(topic.config.max_message_bytes).unwrap_or(0);
        }
    }
}

pub(super) enum Phase<C> {
    Loading,
    Active(C),
    /// The actor is about to end.
    Stopping,
}

/// The actor.
pub struct Coordinator<C: HostedCore> {
    pub(super) partition: CoordinatedPartition,
    pub(super) phase: Phase<C>,
    /// The core before the records are replayed.
    empty_core: Option<C>,
    pub(super) writes: HashMap<u64, Write<C>>,
    pub(super) next_write: u64,
    /// The next [`tick`](klamm_engine::coordinator::Core::tick) of the core.
    timer: Option<(Uptime, SpawnHandle)>,
    /// Notified when the records are replayed.
    coordinators: Coordinators<C>,
    pub(super) status: Arc<ActorStatus>,
    gauges: Arc<CoordinatorGauges>,
    _exit_guard: ExitGuard,
}

impl<C: HostedCore> Coordinator<C> {
    pub(super) fn new(
        partition: CoordinatedPartition,
        empty_core: C,
        coordinators: Coordinators<C>,
        status: Arc<ActorStatus>,
        gauges: Arc<CoordinatorGauges>,
        exit_guard: ExitGuard,
    ) -> Self {
        gauges.set(Vec::new());
        Coordinator {
            partition,
            phase: Phase::Loading,
            empty_core: Some(empty_core),
            writes: HashMap::new(),
            next_write: 0,
            timer: None,
            coordinators,
            status,
            gauges,
            _exit_guard: exit_guard,
        }
    }

    /// Calls the core, and carries out its effects.
    pub(super) fn decide(
        &mut self,
        context: &mut Context<Self>,
        decide: impl FnOnce(&mut C, Now) -> Vec<EffectOf<C>>,
    ) {
        let now = Now::read();
        if let Phase::Active(core) = &mut self.phase {
            self.partition.update_batch_bytes_max();
            core.set_batch_bytes_max(self.partition.batch_bytes_max);
            let effects = decide(core, now);
            self.carry_out(effects, context);
        }
    }

    fn carry_out(&mut self, effects: Vec<EffectOf<C>>, context: &mut Context<Self>) {
        let mut effects = VecDeque::from(effects);
        let mut items = Vec::new();
        while let Some(effect) = effects.pop_front() {
            let (records, transaction, purpose) = match effect {
                Effect::Answer { to, answer } => {
                    // An error means that nobody waits for the answer any more.
                    drop(to.send(Ok(answer)));
                    continue;
                }
                Effect::WriteMarkers { markers, purpose } => {
                    self.write_markers(markers, purpose, context);
                    continue;
                }
                Effect::Write { records, purpose } => (records, None, purpose),
                Effect::WriteInTransaction {
                    records,
                    transaction,
                    purpose,
                } => (records, Some(transaction), purpose),
            };
            match self.batch(&records, transaction.as_ref()) {
                Ok(batch) => items.push(self.item(batch, records, transaction, purpose, context)),
                Err(error) => {
                    let name = self.status.name();
                    log::error!("coordinator of {name}: can't write records: {error}");
                    if let Phase::Active(core) = &mut self.phase {
                        effects.extend(core.written(Now::read(), purpose, Err(error.code())));
                    }
                }
            }
        }
        if !items.is_empty() {
            self.partition.handle.append(items);
        }
        self.set_timer(context);
    }

    /// The attempts end with this actor.
    fn write_markers(&self, markers: Markers, purpose: C::Purpose, context: &mut Context<Self>) {
        let participants = self.partition.participants.clone();
        let written = async move { participants.write_markers(markers).await };
        context.spawn(written.into_actor(self).map(|(), coordinator, context| {
            coordinator.decide(context, |core, now| core.written(now, purpose, Ok(())));
        }));
    }

    /// Ends without using its state any more, which may differ from the committed records.
    pub(super) fn stop(&mut self, reason: &Refusal, context: &mut Context<Self>) {
        let (name, epoch) = (self.status.name(), self.partition.epoch);
        log::debug!("coordinator of {name} in epoch {epoch} is stopping: {reason}");
        self.phase = Phase::Stopping;
        self.gauges.set(Vec::new());
        self.writes.clear();
        context.stop();
    }

    /// Schedules the core's next tick.
    fn set_timer(&mut self, context: &mut Context<Self>) {
        let Phase::Active(core) = &self.phase else {
            return;
        };
        let next = core.next_tick();
        match (&self.timer, next) {
            (Some((set, _)), Some(at)) if *set <= at => return,
            (None, None) => return,
            _ => {}
        }
        if let Some((_, timer)) = self.timer.take() {
            context.cancel_future(timer);
        }
        if let Some(at) = next {
            let wait_ms = u64::try_from(at - Uptime::now()).unwrap_or(0);
            // One more, so that it isn't too early for the core.
            let wait = Duration::from_millis(wait_ms.saturating_add(1));
            let timer = context.run_later(wait, |coordinator, context| {
                coordinator.timer = None;
                coordinator.decide(context, |core, now| core.tick(now));
            });
            self.timer = Some((at, timer));
        }
    }

    fn update_gauges(&self) {
        if let Phase::Active(core) = &self.phase {
            let mut values = vec![("epoch", self.partition.epoch.0.into())];
            values.extend(core.gauges());
            self.gauges.set(values);
        }
    }
}

impl<C: HostedCore> Actor for Coordinator<C> {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        #[cfg(feature = "chaos")]
        self.status.faults.connect(context.address().recipient());
        let Some(core) = self.empty_core.take() else {
            return;
        };
        let loaded = load(self.partition.handle.clone(), self.partition.epoch, core);
        let loaded = loaded.into_actor(self);
        context.spawn(loaded.map(|loaded, coordinator, context| match loaded {
            Ok((mut core, end)) => {
                let CoordinatedPartition {
                    epoch,
                    batch_bytes_max,
                    ..
                } = coordinator.partition;
                core.set_partition(LoadedPartition {
                    epoch,
                    end,
                    batch_bytes_max,
                });
                coordinator.phase = Phase::Active(core);
                coordinator.decide(context, C::loaded);
                coordinator.update_gauges();
                coordinator.coordinators.notify_loaded();
            }
            Err(refusal) => coordinator.stop(&refusal, context),
        }));
        context.run_interval(GAUGES_INTERVAL, |coordinator, _| {
            coordinator.update_gauges();
        });
    }
}

/// A request, and where to send the answer.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Ask<C: HostedCore> {
    pub request: C::Request,
    pub to: Ticket<C::Answer>,
}

impl<C: HostedCore> Handler<Ask<C>> for Coordinator<C> {
    type Result = ();

    fn handle(&mut self, ask: Ask<C>, context: &mut Self::Context) {
        self.status.message_handled();
        // Unless the core is active, the ticket is dropped.
        self.decide(context, |core, now| core.handle(now, ask.request, ask.to));
    }
}

/// The leader epoch is over, or the node stops.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Close;

impl<C: HostedCore> Handler<Close> for Coordinator<C> {
    type Result = ();

    fn handle(&mut self, _: Close, context: &mut Self::Context) {
        self.status.message_handled();
        let reason = "this node no longer leads the partition in this epoch";
        self.stop(&Refusal::new(ErrorCode::NotCoordinator, reason), context);
    }
}

#[cfg(feature = "chaos")]
impl<C: HostedCore> Handler<crate::chaos::Fault> for Coordinator<C> {
    type Result = ();

    fn handle(&mut self, fault: crate::chaos::Fault, context: &mut Self::Context) {
        crate::chaos::apply(fault, self, context);
    }
}

/// The epoch and the core's gauges. Empty unless the core is active.
#[derive(Default)]
pub(super) struct CoordinatorGauges(Mutex<Vec<(&'static str, i64)>>);

impl CoordinatorGauges {
    pub fn is_active(&self) -> bool {
        !lock(&self.0).is_empty()
    }

    fn set(&self, values: Vec<(&'static str, i64)>) {
        *lock(&self.0) = values;
    }
}

impl Gauges for CoordinatorGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        lock(&self.0).clone()
    }

    fn detail(&self) -> String {
        match self.values() {
            loading if loading.is_empty() => "loading".to_owned(),
            values => values_in_words(&values),
        }
    }
}
