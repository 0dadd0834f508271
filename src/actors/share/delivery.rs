//! Drives a loaded share-partition: fills fetches, and starts the reads and writes that it needs. There is at most one read, one
//! write of its state and one of dead letters at a time.

use std::collections::VecDeque;
use std::future::Future;
use std::mem::take;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::fut::wrap_future;
use actix::{ActorFuture, ActorFutureExt, AsyncContext, Context, SpawnHandle};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use super::actor::{Acknowledge, Confirmation, Place, ShareActor};
use super::demand::{Familiarity, Filling, Order};
use super::lease::Lease;
use super::reading::{Cache, Chunk, ScanRules};
use super::store::{Write, Writer};
use klamm_engine::share::{Counts, SharePartition};
use klamm_model::queue::AcknowledgeType;
use klamm_model::{Now, Offset, Refusal, Uptime, lock};

/// While members fetch, the fence is checked at least this often. Without writes, nothing else would show a reset.
const FENCE_CHECK_MS: i64 = 10_000;
/// How long members may finish their records before the log is read again with other rules.
const DRAIN_MS_MAX: i64 = 60_000;
const DEAD_RUNS_PER_WRITE: usize = 1_000;

type ActorContext = Context<ShareActor>;

pub(super) struct Delivery {
    place: Rc<Place>,
    pub core: SharePartition,
    /// The version of the metadata that the configs are from.
    configured: Option<u64>,
    rules: Option<ScanRules>,
    /// When the actor ends at the latest, because the rules have changed.
    draining_until: Option<Uptime>,
    cache: Cache,
    is_cache_used: bool,
    is_reading: bool,
    /// Where a scan has found nothing, until `more` is notified.
    log_end: Option<Offset>,
    more: Arc<Notify>,
    /// `None` during a write.
    writer: Option<Writer>,
    last_write: Uptime,
    /// `None` on a single node, which can have no successor.
    lease: Option<Lease>,
    /// They wait for the next write.
    confirmations: Vec<Confirmation>,
    writes_done: u64,
    is_writing_dead_letters: bool,
    timer: Option<(Uptime, SpawnHandle)>,
}

impl Delivery {
    pub fn start(
        place: Rc<Place>,
        core: SharePartition,
        writer: Writer,
        lease: Option<Lease>,
        context: &mut ActorContext,
    ) -> Delivery {
        let delivery = Delivery {
            place,
            core,
            configured: None,
            rules: None,
            draining_until: None,
            cache: Cache::default(),
            is_cache_used: false,
            is_reading: false,
            log_end: None,
            more: Arc::default(),
            writer: Some(writer),
            last_write: Uptime::now(),
            lease,
            confirmations: Vec::new(),
            writes_done: 0,
            is_writing_dead_letters: false,
            timer: None,
        };
        delivery.await_records(context);
        delivery
    }

    /// A fetch has arrived. That of a new session waits for a write that begins after it, which checks the fence.
    pub fn expect(&mut self, order: &mut Order) {
        let is_overdue = Uptime::now() - self.last_write > FENCE_CHECK_MS;
        if order.familiarity == Familiarity::New || is_overdue {
            order.write_needed = self.writes_done + 1 + u64::from(self.writer.is_none());
        }
        // It may have overtaken the notification of new records.
        self.log_end
            .take_if(|end| !self.place.ends_at(*end, self.core.config.isolation));
    }

    pub fn acknowledge(
        &mut self,
        Acknowledge {
            holder,
            acknowledgements,
            to,
        }: Acknowledge,
    ) {
        let now = Now::read();
        self.configure(now);
        let only_renews = acknowledgements
            .iter()
            .all(|it| it.1 == AcknowledgeType::Renew);
        match self.core.acknowledge(now, &holder, &acknowledgements) {
            // Even without changes, since it may repeat those of the write in flight.
            Ok(()) if !only_renews => self.confirmations.push(to),
            outcome => _ = to.send(outcome),
        }
    }

    /// How many records wait for their time or their key. `None` if that depends on unscanned ones below this end of the log.
    pub fn delayed(&self, end: Offset) -> Option<i64> {
        let rules = self.rules?;
        let is_known =
            !(rules.reads_delays || rules.reads_keys) || self.core.first_unscanned() >= end;
        is_known.then(|| self.core.delayed(Now::read()))
    }

    /// Whether nothing would be lost with the actor.
    pub fn is_at_rest(&self) -> bool {
        self.core.locked().0 == 0 && self.writer.is_some() && !self.is_writing_dead_letters
    }

    /// Empties the cache unless it was used since the last call.
    pub fn free_unused_memory(&mut self) {
        if !take(&mut self.is_cache_used) {
            self.cache.clear();
        }
    }

    /// Fails with the reason why the actor must end.
    pub fn proceed(
        &mut self,
        orders: &mut VecDeque<Order>,
        context: &mut ActorContext,
    ) -> Result<(), &'static str> {
        let now = Now::read();
        self.configure(now);
        self.core.expire(now);
        self.core.set_log_start(self.place.log().start());
        if self.draining_until.is_none() {
            self.fill(orders, now, context);
        }
        self.write(orders, now, context);
        self.write_dead_letters(context);
        self.set_timer(now, context);
        self.report();
        match self.draining_until {
            Some(end) if end <= now.uptime || self.is_at_rest() => Err("its configs have changed"),
            _ => Ok(()),
        }
    }

    fn configure(&mut self, now: Now) {
        let image = self.place.shares.image();
        if self.configured.replace(image.version()) == Some(image.version()) {
            return;
        }
        self.core.config = image.share_config(&self.place.group);
        let topic = image.topic(self.place.replica.id().topic_id);
        let rules = ScanRules {
            isolation: self.core.config.isolation,
            reads_delays: topic.is_some_and(|it| it.delay_ms_max().is_some()),
            reads_keys: self.core.config.orders_by_key,
        };
        if *self.rules.get_or_insert(rules) != rules {
            self.draining_until.get_or_insert(now.uptime + DRAIN_MS_MAX);
        }
    }

    fn fill(&mut self, orders: &mut VecDeque<Order>, now: Now, context: &mut ActorContext) {
        while let Some(order) = orders
            .front_mut()
            .filter(|it| it.write_needed <= self.writes_done)
        {
            let locked = self.core.locked().0;
            match order.fill(&mut self.core, &self.cache, self.lease.as_ref(), now) {
                Filling::Done => drop(orders.pop_front()),
                Filling::NeedsRenewal => order.write_needed = self.writes_done + 1,
                _ if self.is_reading => return,
                Filling::NeedsBatch(offset, records) => {
                    return self.reread(offset, records, context);
                }
                Filling::Nothing => {
                    let next = self
                        .core
                        .next_to_scan()
                        .filter(|it| self.core.has_free_locks() && self.log_end != Some(*it));
                    return match next.zip(self.rules) {
                        Some((offset, rules)) => self.scan(offset, rules, context),
                        None => orders.iter_mut().for_each(Order::stop_looking),
                    };
                }
            }
            self.is_cache_used |= self.core.locked().0 > locked;
        }
    }

    fn scan(&mut self, offset: Offset, rules: ScanRules, context: &mut ActorContext) {
        let (place, more) = (self.place.clone(), self.more.clone());
        // Before the read, since the notification may come during it.
        self.log_end = Some(offset);
        self.read(
            context,
            async move { place.scan(offset, rules, &more).await },
            |delivery, (chunk, found)| {
                delivery.log_end = None;
                let missing = delivery.core.scan(found, chunk.end());
                if missing > 0 && delivery.place.is_compacted() {
                    delivery.core.counts.compacted += missing;
                }
                chunk
            },
        );
    }

    fn reread(&mut self, offset: Offset, records: usize, context: &mut ActorContext) {
        let records = match self.core.is_delivering_by_time() {
            true => 1,
            false => records,
        };
        let place = self.place.clone();
        self.read(
            context,
            async move { place.reread(offset, records).await },
            |_, chunk| chunk,
        );
    }

    fn read<T: 'static>(
        &mut self,
        context: &mut ActorContext,
        read: impl Future<Output = Result<Option<T>, Refusal>> + 'static,
        found: fn(&mut Delivery, T) -> Chunk,
    ) {
        self.is_reading = true;
        if self.place.is_memory_scarce() {
            self.cache.clear();
        }
        let read = wrap_future(read).map(|result, actor: &mut ShareActor, _| {
            result.inspect_err(|refusal| actor.fail_orders(refusal))
        });
        after(context, read, move |delivery, result, _| {
            delivery.is_reading = false;
            if let Ok(Some(result)) = result {
                let chunk = found(delivery, result);
                delivery.cache.add(chunk);
                delivery.is_cache_used = true;
            }
        });
    }

    fn await_records(&self, context: &mut ActorContext) {
        let more = self.more.clone();
        after(
            context,
            wrap_future(async move { more.notified().await }),
            |delivery, (), context| {
                delivery.log_end = None;
                delivery.await_records(context);
            },
        );
    }

    fn write(&mut self, orders: &VecDeque<Order>, now: Now, context: &mut ActorContext) {
        let is_awaited = || {
            !self.confirmations.is_empty()
                || orders.iter().any(|it| it.write_needed > self.writes_done)
        };
        let needs_renewal = |it: &Order| it.is_renewing && it.write_needed > self.writes_done;
        let commits = self.core.has_changes() || orders.front().is_some_and(needs_renewal);
        let Some(writer) = self.writer.take_if(|_| commits || is_awaited()) else {
            return;
        };
        self.last_write = now.uptime;
        let (place, began, confirmations) = (
            self.place.clone(),
            Instant::now(),
            take(&mut self.confirmations),
        );
        let write = match commits {
            true => Write::Commit(self.core.begin_write()),
            false => Write::CheckFence,
        };
        let not_before = self
            .lease
            .as_ref()
            .map(|it| it.predecessors_end)
            .filter(|end| *end > began && !confirmations.is_empty());
        let write = wrap_future(async move {
            let written = place.write(writer, write).await;
            if let Some(end) = not_before {
                sleep_until(end).await;
            }
            written
        });
        let write = write.map(|result, actor: &mut ShareActor, context| {
            result.map_err(|fenced| actor.end(&fenced.to_string(), context))
        });
        after(context, write, move |delivery, result, _| {
            if let Ok((writer, start)) = result {
                delivery.writer = Some(writer);
                delivery.writes_done += 1;
                delivery.core.written(start);
                if let Some(lease) = delivery.lease.as_mut().filter(|_| commits) {
                    lease.renew(began);
                }
                confirmations.into_iter().for_each(|to| _ = to.send(Ok(())));
            }
        });
    }

    fn write_dead_letters(&mut self, context: &mut ActorContext) {
        if self.is_writing_dead_letters || self.core.dead_letters().next().is_none() {
            return;
        }
        self.is_writing_dead_letters = true;
        let letters = Vec::from_iter(self.core.dead_letters().take(DEAD_RUNS_PER_WRITE));
        let (place, count) = (self.place.clone(), letters.len());
        after(
            context,
            wrap_future(async move { place.write_dead_letters(letters).await }),
            move |delivery, (), _| {
                delivery.is_writing_dead_letters = false;
                delivery.core.dead_letters_written(count);
            },
        );
    }

    fn set_timer(&mut self, now: Now, context: &mut ActorContext) {
        let next = self.core.next_tick(now);
        let Some(at) = next.filter(|at| self.timer.is_none_or(|(set, _)| set > *at)) else {
            return;
        };
        let wait = Duration::from_millis((at - now.uptime).max(1) as u64);
        let timer = after(context, wrap_future(sleep(wait)), |delivery, (), _| {
            delivery.timer = None
        });
        if let Some((_, replaced)) = self.timer.replace((at, timer)) {
            context.cancel_future(replaced);
        }
    }

    fn report(&mut self) {
        let counts @ Counts {
            failed,
            lost,
            compacted,
        } = take(&mut self.core.counts);
        if counts != Counts::default() {
            let mut totals = lock(&self.place.shares.counts);
            totals.failed += failed;
            totals.lost += lost;
            totals.compacted += compacted;
        }
        if lost > 0 {
            log::warn!(
                "share-partition {}: {lost} unfinished offsets were deleted from the log",
                self.place.status.name()
            );
        }
    }
}

/// Handles the result of background work, unless the actor has ended, and proceeds.
fn after<W: ActorFuture<ShareActor> + 'static>(
    context: &mut ActorContext,
    work: W,
    then: impl FnOnce(&mut Delivery, W::Output, &mut ActorContext) + 'static,
) -> SpawnHandle {
    context.spawn(work.map(|result, actor, context| {
        if let Some(delivery) = &mut actor.delivery {
            then(delivery, result, context);
            actor.proceed(context);
        }
    }))
}
