//! The actor of one share-partition, for at most one leader epoch.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture,
};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::delivery::Delivery;
use super::demand::Order;
use super::lease::Lease;
use super::{Key, Shares, no_locks};
use crate::handle::Handle;
use crate::partition::PartitionHandle;
use crate::status::{ActorStatus, Kind, NoGauges, Registration};
use crate::tier::TieredLog;
use klamm_engine::share::{Acknowledgements, Holder};
use klamm_model::{LeaderEpoch, Offset, Refusal, Uptime, lock};
use klamm_protocol::describe_share_group_offsets::Activity;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// It ends after this long without a fetch, unless it still has locks or something to write.
const IDLE_MS_MAX: i64 = 60_000;

pub(super) type Confirmation = oneshot::Sender<Result<(), Refusal>>;

/// Which share-partition an actor has. Its reads and writes share this.
pub(super) struct Place {
    pub shares: Arc<Shares>,
    pub group: Arc<str>,
    pub replica: PartitionHandle,
    pub epoch: LeaderEpoch,
    pub status: Arc<ActorStatus>,
}

impl Place {
    pub fn log(&self) -> TieredLog<'_> {
        self.shares.resources.tiers.log(self.replica.clone())
    }
}

pub(super) struct ShareActor {
    place: Rc<Place>,
    /// `None` while the state is being loaded.
    pub delivery: Option<Delivery>,
    /// The fetches, in the order of their arrival.
    pub orders: VecDeque<Order>,
    last_fetch: Uptime,
    _registration: Registration,
}

impl ShareActor {
    pub fn spawn(
        shares: Arc<Shares>,
        (group, _): Key,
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
                    replica,
                    epoch,
                    status,
                }),
                delivery: None,
                orders: VecDeque::new(),
                last_fetch: Uptime::now(),
            }
        }));
        handle
    }

    /// Does whatever the last event has made possible.
    pub fn proceed(&mut self, context: &mut Context<Self>) {
        let leader = self.place.shares.leader(self.place.replica.id());
        if !leader.is_ok_and(|(_, epoch)| epoch == self.place.epoch) {
            return self.end("its leader epoch is over", context);
        }
        if let Some(Err(reason)) = self
            .delivery
            .as_mut()
            .map(|it| it.proceed(&mut self.orders, context))
        {
            self.end(reason, context);
        }
    }

    /// Its locks end with it, and its fetches return.
    pub fn end(&mut self, reason: &str, context: &mut Context<Self>) {
        log::debug!(
            "share-partition {} ends: {reason}",
            self.place.status.name()
        );
        self.delivery = None;
        context.stop();
    }

    pub fn fail_orders(&mut self, refusal: &Refusal) {
        self.orders.drain(..).for_each(|order| order.fail(refusal));
    }

    fn check(&mut self, context: &mut Context<Self>) {
        if matches!(&self.delivery, Some(it) if it.core.locked().0 > 0) {
            self.place.replica.gauges().note_locks();
        }
        self.orders.retain(Order::is_open);
        let is_idle = self.orders.is_empty() && Uptime::now() - self.last_fetch > IDLE_MS_MAX;
        if is_idle && self.delivery.as_ref().is_none_or(Delivery::is_at_rest) {
            return self.end("it is idle", context);
        }
        self.delivery
            .iter_mut()
            .for_each(Delivery::free_unused_memory);
        self.proceed(context);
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
        let (place, began) = (self.place.clone(), Instant::now());
        let loaded = async move { place.load().await }.into_actor(self);
        context.spawn(loaded.map(move |loaded, actor, context| match loaded {
            Ok((core, writer)) => {
                let has_peers = actor.place.shares.resources.peers.is_some();
                let lease = has_peers.then(|| Lease::after_claim(began));
                actor.delivery = Some(Delivery::start(
                    actor.place.clone(),
                    core,
                    writer,
                    lease,
                    context,
                ));
                actor.proceed(context);
            }
            Err(refusal) => {
                actor.fail_orders(&refusal);
                actor.end(&refusal.to_string(), context);
            }
        }));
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

impl Handler<Order> for ShareActor {
    type Result = ();

    fn handle(&mut self, mut order: Order, context: &mut Self::Context) {
        self.place.status.message_handled();
        self.last_fetch = Uptime::now();
        if let Some(delivery) = &mut self.delivery {
            delivery.expect(&mut order);
        }
        if self.orders.len() == self.orders.capacity() {
            self.orders.retain(Order::is_open);
        }
        self.orders.push_back(order);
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
        match &mut self.delivery {
            Some(delivery) => delivery.acknowledge(message),
            None => _ = message.to.send(Err(no_locks())),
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
        self.orders.retain(|it| !it.is_of(&holder));
        if let Some(delivery) = &mut self.delivery {
            delivery.core.release(&holder);
        }
        self.proceed(context);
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
        let delivery = self.delivery.as_ref()?;
        let (locked, oldest) = delivery.core.locked();
        Some(Activity {
            locked,
            delayed: delivery.delayed(log_end).unwrap_or(-1),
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
