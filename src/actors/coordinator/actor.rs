//! The actor: one coordinator, for one leader epoch of its partition.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix::prelude::*;
use tokio::sync::watch;

use super::load::load;
use super::{Clock, HostedCore, Ticket};
use crate::exit_guard::ExitGuard;
use crate::partition::{
    AppendItem, AppendKey, AppendReplies, AppendResult, AppendTicket, PartitionHandle,
};
use crate::status::{values_in_words, ActorStatus, Gauges};
use klamm_engine::coordinator::{Effect, EffectOf, Record};
use klamm_engine::replica::Acks;
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Refusal, Timestamp};
use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp, RecordError};

/// How often the gauges are updated.
const GAUGES_INTERVAL: Duration = Duration::from_secs(1);

/// Where a coordinator keeps its records.
pub(super) struct CoordinatedPartition {
    pub handle: PartitionHandle,
    /// The coordinator ends with this leader epoch.
    pub epoch: LeaderEpoch,
    /// The topic's `max.message.bytes`.
    pub batch_bytes_max: usize,
}

enum Phase<C> {
    Loading,
    Active(C),
    /// The actor is about to end.
    Stopping,
}

/// Records that aren't committed yet.
struct Write<C: HostedCore> {
    records: Vec<C::Record>,
    purpose: C::Purpose,
}

/// The actor.
pub struct Coordinator<C: HostedCore> {
    partition: CoordinatedPartition,
    phase: Phase<C>,
    /// The core before the records are replayed.
    empty_core: Option<C>,
    writes: HashMap<u64, Write<C>>,
    next_write: u64,
    clock: Clock,
    /// The next [`tick`](klamm_engine::coordinator::Core::tick) of the core.
    timer: Option<(Timestamp, SpawnHandle)>,
    /// Notified when the records are replayed.
    loaded: watch::Sender<()>,
    status: Arc<ActorStatus>,
    gauges: Arc<CoordinatorGauges>,
    _exit_guard: ExitGuard,
}

impl<C: HostedCore> Coordinator<C> {
    pub(super) fn new(
        partition: CoordinatedPartition,
        empty_core: C,
        loaded: watch::Sender<()>,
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
            clock: Clock::start(),
            timer: None,
            loaded,
            status,
            gauges,
            _exit_guard: exit_guard,
        }
    }

    /// Calls the core, and carries out its effects.
    fn decide(
        &mut self,
        context: &mut Context<Self>,
        decide: impl FnOnce(&mut C, Timestamp) -> Vec<EffectOf<C>>,
    ) {
        let now = self.clock.now();
        if let Phase::Active(core) = &mut self.phase {
            let effects = decide(core, now);
            self.carry_out(effects, context);
        }
    }

    fn carry_out(&mut self, effects: Vec<EffectOf<C>>, context: &mut Context<Self>) {
        let mut effects = VecDeque::from(effects);
        let mut items = Vec::new();
        while let Some(effect) = effects.pop_front() {
            match effect {
                // An error means that nobody waits for the answer any more.
                Effect::Answer { to, answer } => drop(to.send(Ok(answer))),
                Effect::WriteInTransaction { purpose, .. } => {
                    let refused = Err(ErrorCode::InvalidTxnState);
                    if let Phase::Active(core) = &mut self.phase {
                        effects.extend(core.written(self.clock.now(), purpose, refused));
                    }
                }
                Effect::Write { records, purpose } => match self.batch(&records) {
                    Ok(batch) => items.push(self.item(batch, Write { records, purpose }, context)),
                    Err(error) => {
                        let name = self.status.name();
                        log::error!("coordinator of {name}: can't write records: {error}");
                        let now = self.clock.now();
                        if let Phase::Active(core) = &mut self.phase {
                            effects.extend(core.written(now, purpose, Err(error.code())));
                        }
                    }
                },
            }
        }
        if !items.is_empty() {
            self.partition.handle.append(items);
        }
        self.set_timer(context);
    }

    fn batch(&self, records: &[C::Record]) -> Result<Batch, RecordError> {
        let now = Timestamp::now();
        let mut builder = BatchBuilder::default();
        for record in records {
            builder.append(now, Some(&record.key()), record.value().as_deref(), &[]);
        }
        let (size, size_max) = (builder.size(), self.partition.batch_bytes_max);
        if size > size_max {
            return Err(RecordError::TooLarge { size, size_max });
        }
        Batch::parse(builder.build(Codec::None, ProducerStamp::NONE)?)
    }

    /// Without a deadline: the request isn't answered before the outcome is known.
    fn item(&mut self, batch: Batch, write: Write<C>, context: &mut Context<Self>) -> AppendItem {
        let number = self.next_write;
        self.next_write += 1;
        self.writes.insert(number, write);
        let replies = Replies {
            coordinator: context.address(),
            status: self.status.clone(),
        };
        let key = AppendKey {
            request: number,
            batch: 0,
        };
        AppendItem {
            batch,
            acks: Acks::All,
            leader_epoch: self.partition.epoch,
            expected_offset: Offset::NONE,
            needs_known_producer: false,
            deadline: Timestamp(i64::MAX),
            ticket: AppendTicket::new(Arc::new(replies), key),
        }
    }

    fn written(&mut self, number: u64, result: AppendResult, context: &mut Context<Self>) {
        let Some(Write { records, purpose }) = self.writes.remove(&number) else {
            return;
        };
        let written = match result.map_err(|refused| refused.refusal) {
            Ok(_) => Ok(()),
            Err(refusal) if is_not_appended(refusal.code) => Err(refusal.code),
            Err(refusal) => return self.stop(&refusal, context),
        };
        self.decide(context, |core, now| {
            if written.is_ok() {
                records.iter().for_each(|record| core.replay(record));
            }
            core.written(now, purpose, written)
        });
    }

    /// Ends without using its state any more, which may differ from the committed records.
    fn stop(&mut self, reason: &Refusal, context: &mut Context<Self>) {
        let (name, epoch) = (self.status.name(), self.partition.epoch);
        log::debug!("coordinator of {name} in epoch {epoch} ends: {reason}");
        self.phase = Phase::Stopping;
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
            let wait_ms = u64::try_from(at - self.clock.now()).unwrap_or(0);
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

/// Whether the records are certainly not in the log. After any other error they may be.
fn is_not_appended(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotEnoughReplicas | ErrorCode::MessageTooLarge
    )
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
            Ok(core) => {
                coordinator.phase = Phase::Active(core);
                coordinator.decide(context, C::loaded);
                coordinator.update_gauges();
                coordinator.loaded.send_replace(());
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

    fn handle(&mut self, Ask { request, to }: Ask<C>, context: &mut Self::Context) {
        self.status.message_handled();
        match &self.phase {
            Phase::Active(_) => self.decide(context, |core, now| core.handle(now, request, to)),
            // An error means that nobody waits for the answer any more.
            Phase::Loading => drop(to.send(Err(ErrorCode::CoordinatorLoadInProgress))),
            Phase::Stopping => drop(to),
        }
    }
}

/// The results of writes.
#[derive(Message)]
#[rtype(result = "()")]
struct Appended(Vec<(AppendKey, AppendResult)>);

impl<C: HostedCore> Handler<Appended> for Coordinator<C> {
    type Result = ();

    fn handle(&mut self, Appended(results): Appended, context: &mut Self::Context) {
        self.status.message_handled();
        for (key, result) in results {
            self.written(key.request, result, context);
        }
    }
}

/// Delivers the results of writes, whatever the mailbox holds: there is at most one for each write.
struct Replies<C: HostedCore> {
    coordinator: Addr<Coordinator<C>>,
    status: Arc<ActorStatus>,
}

impl<C: HostedCore> AppendReplies for Replies<C> {
    fn deliver(&self, results: Vec<(AppendKey, AppendResult)>) {
        self.status.message_sent();
        self.coordinator.do_send(Appended(results));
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
        let reason = "this node doesn't lead the partition in this epoch any more";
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

/// The epoch and the core's gauges. Empty until the records are loaded.
#[derive(Default)]
pub(super) struct CoordinatorGauges(Mutex<Vec<(&'static str, i64)>>);

impl CoordinatorGauges {
    fn set(&self, values: Vec<(&'static str, i64)>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = values;
    }
}

impl Gauges for CoordinatorGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        let values = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        values.clone()
    }

    fn detail(&self) -> String {
        match self.values() {
            loading if loading.is_empty() => "loading".to_owned(),
            values => values_in_words(&values),
        }
    }
}
