//! Carries out the decisions of a loaded share-partition.

use std::future::Future;
use std::mem::take;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::fut::wrap_future;
use actix::{ActorFutureExt, AsyncContext, Context, SpawnHandle};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::actor::{Confirmation, Place, ShareActor};
use super::demand::Order;
use super::reading::{Cache, Chunk};
use klamm_engine::share::{Counts, Delivery, Effect, Familiarity, Scanned};
use klamm_model::{Now, Refusal, Uptime, lock};

const PRUNE_EVERY: usize = 64;
const WARNING_INTERVAL_MS: i64 = 600_000;

pub(super) type Core = Delivery<Order, Confirmation>;
type ActorContext = Context<ShareActor>;
/// Why the actor must end.
pub(super) type Ending = String;

pub(super) struct Serving {
    place: Rc<Place>,
    pub core: Core,
    pub cache: Cache,
    /// The version of the metadata that the configs are from.
    configured: Option<u64>,
    /// Notified when the log grows after a scan that found nothing.
    more: Arc<Notify>,
    timer: Option<(Uptime, SpawnHandle)>,
    next_warning: Uptime,
}

impl Serving {
    pub fn start(place: Rc<Place>, core: Core, context: &mut ActorContext) -> Serving {
        let serving = Serving {
            place,
            core,
            cache: Cache::default(),
            configured: None,
            more: Arc::default(),
            timer: None,
            next_warning: Uptime::now(),
        };
        serving.await_records(context);
        serving
    }

    pub fn fetch(&mut self, order: Order, familiarity: Familiarity) {
        // The fetch may have overtaken the notification of new records.
        let isolation = self.core.records.config.isolation;
        if self
            .core
            .assumed_log_end()
            .is_some_and(|end| !self.place.ends_at(end, isolation))
        {
            self.core.log_grew();
        }
        // Fetches that other partitions have filled pile up behind one that waits.
        if self.core.fetches().len() % PRUNE_EVERY == PRUNE_EVERY - 1 {
            self.core.remove_fetches(|order| !order.is_open());
        }
        self.core.fetch(order.arrived, order, familiarity);
    }

    pub fn configure(&mut self, now: Now) {
        let image = self.place.shares.image();
        if self.configured.replace(image.version()) != Some(image.version()) {
            let (config, rules) = self.place.configs(&image);
            self.core.configure(now.uptime, config, rules);
        }
    }

    pub fn proceed(&mut self, context: &mut ActorContext) -> Result<(), Ending> {
        let now = Now::read();
        self.configure(now);
        self.core.records.set_log_start(self.place.log().start());
        let effects = self.core.proceed(now, |order, records, permission| {
            order.fill(records, &self.cache, permission, now)
        });
        self.set_timer(now, context);
        self.report();
        effects
            .into_iter()
            .try_for_each(|effect| self.carry_out(effect, context))
    }

    fn carry_out(
        &mut self,
        effect: Effect<Confirmation>,
        context: &mut ActorContext,
    ) -> Result<(), Ending> {
        let place = self.place.clone();
        match effect {
            Effect::Scan(offset, rules) => {
                let more = self.more.clone();
                self.read(
                    context,
                    async move { place.scan(offset, rules, &more).await },
                    Serving::scanned,
                );
            }
            Effect::Reread(offset, records) => {
                self.read(
                    context,
                    async move { place.reread(offset, records).await },
                    |_, chunk| chunk,
                );
            }
            Effect::Exhausted => {
                self.core.fetches().for_each(Order::stop_looking);
                self.warn_if_full();
            }
            Effect::Write(operation) => {
                after(
                    context,
                    async move { place.change(operation).await },
                    |serving, answer, _| {
                        let (_, start) = answer.map_err(|fenced| fenced.to_string())?;
                        serving.core.written(start);
                        Ok(())
                    },
                );
            }
            Effect::WriteDeadLetters(letters) => {
                after(
                    context,
                    async move { place.write_dead_letters(letters).await },
                    |serving, (), _| {
                        serving.core.records.dead_letters_written();
                        Ok(())
                    },
                );
            }
            Effect::Confirm(member) => _ = member.send(Ok(())),
            Effect::Restart => return Err("its configs have changed".into()),
        }
        Ok(())
    }

    fn read<T: 'static>(
        &mut self,
        context: &mut ActorContext,
        read: impl Future<Output = Result<Option<T>, Refusal>> + 'static,
        found: fn(&mut Serving, T) -> Chunk,
    ) {
        if self.place.is_memory_scarce() {
            self.cache.clear();
        }
        after(context, read, move |serving, result, _| {
            match result {
                Ok(Some(result)) => {
                    let chunk = found(serving, result);
                    serving.cache.add(chunk);
                }
                Ok(None) => {}
                Err(refusal) => serving
                    .core
                    .remove_fetches(|_| true)
                    .into_iter()
                    .for_each(|order| order.fail(&refusal)),
            }
            serving.core.read_ended();
            Ok(())
        });
    }

    fn scanned(&mut self, (chunk, found): (Chunk, Vec<Scanned>)) -> Chunk {
        self.core.log_grew();
        let missing = self.core.records.scan(found, chunk.end());
        if missing > 0 && self.place.is_compacted() {
            self.core.records.counts.compacted += missing;
        }
        chunk
    }

    fn await_records(&self, context: &mut ActorContext) {
        let more = self.more.clone();
        after(
            context,
            async move { more.notified().await },
            |serving, (), context| {
                serving.core.log_grew();
                serving.await_records(context);
                Ok(())
            },
        );
    }

    fn set_timer(&mut self, now: Now, context: &mut ActorContext) {
        let next = self.core.next_tick(now);
        let Some(at) = next.filter(|at| self.timer.is_none_or(|(set, _)| set > *at)) else {
            return;
        };
        let wait = Duration::from_millis((at - now.uptime).max(1) as u64);
        let timer = after(context, sleep(wait), |serving, (), _| {
            serving.timer = None;
            Ok(())
        });
        if let Some((_, replaced)) = self.timer.replace((at, timer)) {
            context.cancel_future(replaced);
        }
    }

    /// For a member that gets nothing.
    fn warn_if_full(&mut self) {
        if self.core.records.is_full() && self.next_warning <= Uptime::now() {
            self.next_warning = Uptime::now() + WARNING_INTERVAL_MS;
            log::warn!(
                "share-partition {} has reached klamm.share.partition.max.pending, so later records wait too",
                self.place.status.name()
            );
        }
    }

    fn report(&mut self) {
        let counts = take(&mut self.core.records.counts);
        if counts != Counts::default() {
            let mut totals = lock(&self.place.shares.counts);
            totals.failed += counts.failed;
            totals.lost += counts.lost;
            totals.compacted += counts.compacted;
        }
        if counts.lost > 0 {
            let name = self.place.status.name();
            log::warn!(
                "share-partition {name}: {} unfinished offsets were deleted from the log",
                counts.lost
            );
        }
    }
}

/// Handles the result of background work, unless the actor has ended, and proceeds.
fn after<T>(
    context: &mut ActorContext,
    work: impl Future<Output = T> + 'static,
    then: impl FnOnce(&mut Serving, T, &mut ActorContext) -> Result<(), Ending> + 'static,
) -> SpawnHandle {
    context.spawn(
        wrap_future(work).map(|result, actor: &mut ShareActor, context| {
            actor.serve(context, |serving, context| then(serving, result, context))
        }),
    )
}
