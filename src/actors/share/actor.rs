//! The actor of one share-partition, for at most one leader epoch.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture,
};
use tokio::sync::oneshot;

use super::delivery::{Core, Ending, Serving};
use super::demand::Order;
use super::{Key, Shares, no_locks};
use crate::handle::Handle;
use crate::partition::PartitionHandle;
use crate::status::{ActorStatus, Kind, NoGauges, Registration};
use crate::tier::TieredLog;
use klamm_engine::metadata::{MetadataImage, ShareConfig};
use klamm_engine::share::{Acknowledgements, Familiarity, Holder, ScanRules};
use klamm_model::{LeaderEpoch, Now, Offset, Refusal, TopicName, Uptime, lock};
use klamm_protocol::describe_share_group_offsets::Activity;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// It ends after this long without a fetch, unless it still has locks or something to write.
const IDLE_MS_MAX: i64 = 60_000;

pub(super) type Confirmation = oneshot::Sender<Result<(), Refusal>>;

/// Which share-partition an actor has. Its reads and writes share this.
pub(super) struct Place {
    pub shares: Arc<Shares>,
    pub group: Arc<str>,
    pub topic: TopicName,
    pub replica: PartitionHandle,
    pub epoch: LeaderEpoch,
    pub status: Arc<ActorStatus>,
}

impl Place {
    pub fn log(&self) -> TieredLog<'_> {
        self.shares.resources.tiers.log(self.replica.clone())
    }

    pub fn configs(&self, image: &MetadataImage) -> (ShareConfig, ScanRules) {
        let config = image.share_config(&self.group, &self.shares.resources.defaults);
        let topic = image.topic(self.replica.id().topic_id);
        let rules = ScanRules {
            isolation: config.isolation,
            reads_delays: topic.is_some_and(|topic| topic.delay_ms_max().is_some()),
            reads_keys: config.orders_by_key,
        };
        (config, rules)
    }
}

pub(super) struct ShareActor {
    place: Rc<Place>,
    state: State,
    last_fetch: Uptime,
    _registration: Registration,
}

enum State {
    /// These fetches wait for the stored state.
    Loading(Vec<Order>),
    Serving(Box<Serving>),
    Ended,
}

impl ShareActor {
    pub fn spawn(
        shares: Arc<Shares>,
        (group, _): Key,
        topic: TopicName,
        replica: PartitionHandle,
        epoch: LeaderEpoch,
    ) -> Handle<ShareActor> {
        let name = format!("{}/{}", group.escape_debug(), replica.status().name());
        let status = ActorStatus::new(Kind::SharePartition, name, Arc::new(NoGauges));
        let handle = Handle::new(status.clone(), shares.resources.mailbox_capacity);
        handle.connect(ShareActor::create(|context| {
            context.set_mailbox_capacity(handle.mailbox_capacity());
            ShareActor {
                _registration: shares.resources.registry.register(status.clone()),
                place: Rc::new(Place {
                    shares,
                    group,
                    topic,
                    replica,
                    epoch,
                    status,
                }),
                state: State::Loading(Vec::new()),
                last_fetch: Uptime::now(),
            }
        }));
        handle
    }

    /// Handles an event if the state is loaded, and then does what the event has made possible.
    pub fn serve(
        &mut self,
        context: &mut Context<Self>,
        event: impl FnOnce(&mut Serving, &mut Context<Self>) -> Result<(), Ending>,
    ) {
        let leader = self.place.shares.leader(self.place.replica.id());
        if !leader.is_ok_and(|(_, epoch)| epoch == self.place.epoch) {
            return self.end("its leader epoch is over", context);
        }
        let State::Serving(serving) = &mut self.state else {
            return;
        };
        if let Err(reason) = event(serving, context).and_then(|()| serving.proceed(context)) {
            self.end(&reason, context);
        }
    }

    fn proceed(&mut self, context: &mut Context<Self>) {
        self.serve(context, |_, _| Ok(()));
    }

    /// Its locks end with it, and its fetches return.
    fn end(&mut self, reason: &str, context: &mut Context<Self>) {
        log::debug!(
            "share-partition {} ends: {reason}",
            self.place.status.name()
        );
        self.state = State::Ended;
        context.stop();
    }

    fn loaded(&mut self, loaded: Result<Core, Refusal>, context: &mut Context<Self>) {
        let orders = self.remove_fetches(|_| true);
        match loaded {
            Ok(core) => {
                let mut serving = Serving::start(self.place.clone(), core, context);
                // The claim has checked the fence for them.
                orders
                    .into_iter()
                    .for_each(|order| serving.fetch(order, Familiarity::Known));
                self.state = State::Serving(serving.into());
                self.proceed(context);
            }
            Err(refusal) => {
                orders.into_iter().for_each(|order| order.fail(&refusal));
                self.end(&refusal.to_string(), context);
            }
        }
    }

    fn remove_fetches(&mut self, is_over: impl Fn(&Order) -> bool) -> Vec<Order> {
        match &mut self.state {
            State::Loading(orders) => orders.extract_if(.., |order| is_over(order)).collect(),
            State::Serving(serving) => serving.core.remove_fetches(is_over),
            State::Ended => Vec::new(),
        }
    }

    fn check(&mut self, context: &mut Context<Self>) {
        self.remove_fetches(|order| !order.is_open());
        let is_needed = match &mut self.state {
            State::Loading(orders) => !orders.is_empty(),
            State::Serving(serving) => {
                if serving.core.records.locked().0 > 0 {
                    self.place.replica.gauges().note_locks();
                }
                serving.cache.clear_if_unused();
                serving.core.fetches().len() > 0 || !serving.core.is_at_rest()
            }
            State::Ended => false,
        };
        match is_needed || Uptime::now() - self.last_fetch <= IDLE_MS_MAX {
            true => self.proceed(context),
            false => self.end("it is idle", context),
        }
    }
}

impl Actor for ShareActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        #[cfg(feature = "chaos")]
        self.place
            .status
            .faults
            .connect(context.address().recipient());
        let place = self.place.clone();
        let loaded = async move { place.load().await }.into_actor(self);
        context.spawn(loaded.map(|loaded, actor, context| actor.loaded(loaded, context)));
        context.run_interval(CHECK_INTERVAL, Self::check);
    }
}

impl Drop for ShareActor {
    fn drop(&mut self) {
        let key = (self.place.group.clone(), self.place.replica.id());
        let mut running = lock(&self.place.shares.running);
        if running
            .get(&key)
            .is_some_and(|it| Arc::ptr_eq(it.status(), &self.place.status))
        {
            running.remove(&key);
        }
    }
}

#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Fetch(pub Order, pub Familiarity);

impl Handler<Fetch> for ShareActor {
    type Result = ();

    fn handle(&mut self, Fetch(order, familiarity): Fetch, context: &mut Self::Context) {
        self.place.status.message_handled();
        self.last_fetch = Uptime::now();
        match &mut self.state {
            State::Loading(orders) => orders.push(order),
            State::Serving(serving) => serving.fetch(order, familiarity),
            State::Ended => {}
        }
        self.proceed(context);
    }
}

#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Acknowledge {
    pub holder: Holder,
    pub acknowledgements: Acknowledgements,
    pub to: Confirmation,
}

impl Handler<Acknowledge> for ShareActor {
    type Result = ();

    fn handle(&mut self, message: Acknowledge, context: &mut Self::Context) {
        self.place.status.message_handled();
        let Acknowledge {
            holder,
            acknowledgements,
            to,
        } = message;
        let answer = match &mut self.state {
            State::Serving(serving) => {
                let now = Now::read();
                serving.configure(now);
                serving
                    .core
                    .acknowledge(now, &holder, &acknowledgements, to)
            }
            State::Loading(_) | State::Ended => Some((to, Err(no_locks()))),
        };
        if let Some((to, outcome)) = answer {
            _ = to.send(outcome);
        }
        self.proceed(context);
    }
}

/// A member's session has ended.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Release(pub Holder);

impl Handler<Release> for ShareActor {
    type Result = ();

    fn handle(&mut self, Release(holder): Release, context: &mut Self::Context) {
        self.place.status.message_handled();
        self.remove_fetches(|order| order.is_of(&holder));
        self.serve(context, |serving, _| {
            serving.core.records.release(&holder);
            Ok(())
        });
    }
}

#[derive(Message)]
#[rtype(result = "Option<Activity>")]
pub(super) struct Inspect {
    pub log_end: Offset,
}

impl Handler<Inspect> for ShareActor {
    type Result = Option<Activity>;

    fn handle(&mut self, Inspect { log_end }: Inspect, _: &mut Self::Context) -> Option<Activity> {
        let State::Serving(serving) = &self.state else {
            return None;
        };
        let (locked, oldest) = serving.core.records.locked();
        Some(Activity {
            locked,
            delayed: serving.core.delayed(Now::read(), log_end).unwrap_or(-1),
            oldest_holder: oldest.map(|it| it.member.to_string()),
        })
    }
}

#[cfg(feature = "chaos")]
impl Handler<crate::chaos::Fault> for ShareActor {
    type Result = ();

    fn handle(&mut self, fault: crate::chaos::Fault, context: &mut Self::Context) {
        crate::chaos::apply(fault, self, context);
    }
}
