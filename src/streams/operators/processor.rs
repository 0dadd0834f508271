//! [`Processor`]: the application's own operator, with state and timers for each key.

use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;

use super::table::Row;
use super::{Data, Outlet, Record, Stream, View};
use crate::Result;
use crate::config::{TIMESTAMP_MAX, millis};
use crate::state::{Key, Section};
use crate::task::{Context, StoreId};

/// An operator with state and timers for each key. Both are committed with its results, and survive restarts.
///
/// This one reports devices that have been silent for a minute:
///
/// ```
/// use klamm_streams::{Processor, Scope, Timer};
/// use std::time::Duration;
///
/// struct Watchdog;
///
/// impl Processor for Watchdog {
///     type Key = String;
///     type Input = f64;
///     type State = Timer;
///     type Output = String;
///
///     fn process(&self, _reading: f64, scope: &mut Scope<Self>) {
///         let timer = scope.after(Duration::from_secs(60));
///         if let Some(earlier) = scope.state.replace(timer) {
///             scope.cancel_timer(earlier);
///         }
///         scope.set_timer(timer);
///     }
///
///     fn on_timer(&self, _: Timer, scope: &mut Scope<Self>) {
///         scope.state = None;
///         scope.emit(format!("{} is silent", scope.key()));
///     }
/// }
/// ```
pub trait Processor: Sized + Send + Sync + 'static {
    /// The keys of its input and its results.
    type Key: Data;
    /// The values that it gets.
    type Input: Data;
    /// What it keeps for each key.
    type State: Data;
    /// The values of its results.
    type Output: Clone + 'static;

    /// Handles a record.
    fn process(&self, value: Self::Input, scope: &mut Scope<Self>);

    /// Handles a timer that is due. Records with later timestamps may have been handled before.
    fn on_timer(&self, _timer: Timer, _scope: &mut Scope<Self>) {}
}

/// When [`Processor::on_timer`] is called for a key. Setting the same timer twice calls it once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Timer {
    /// When event time reaches this.
    EventTime(Timestamp),
    /// When the wall clock does.
    WallClock(Timestamp),
}

impl Timer {
    fn key(self, record_key: &[u8]) -> Key {
        let (section, time) = match self {
            Timer::EventTime(time) => (Section::ByEventTime, time),
            Timer::WallClock(time) => (Section::ByWallTime, time),
        };
        Key::new(section)
            .number(time.0.min(TIMESTAMP_MAX))
            .bytes(record_key)
    }
}

/// What a [`Processor`] can see and do for one key.
pub struct Scope<P: Processor> {
    /// The key's state. `None` deletes it.
    pub state: Option<P::State>,
    key: P::Key,
    timestamp: Timestamp,
    now: Timestamp,
    results: Vec<P::Output>,
    /// Each with its entry: `None` cancels it.
    timers: Vec<(Timer, Option<()>)>,
}

impl<P: Processor> Scope<P> {
    /// The key of the record or timer.
    pub fn key(&self) -> &P::Key {
        &self.key
    }

    /// The event time of the record or timer, which results get too. For a timer of the wall clock, it is the processor's.
    pub fn timestamp(&self) -> Timestamp {
        self.timestamp
    }

    /// The wall clock, which a [`TestDriver`](crate::TestDriver) controls.
    pub fn wall_clock(&self) -> Timestamp {
        self.now
    }

    /// A timer for this long after [`Scope::timestamp`].
    pub fn after(&self, delay: Duration) -> Timer {
        Timer::EventTime(Timestamp(self.timestamp.0 + millis(delay)))
    }

    /// Passes on a result with this key.
    pub fn emit(&mut self, value: P::Output) {
        self.results.push(value);
    }

    /// Sets a timer for this key.
    pub fn set_timer(&mut self, timer: Timer) {
        self.timers.push((timer, Some(())));
    }

    /// Cancels it, if it is set.
    pub fn cancel_timer(&mut self, timer: Timer) {
        self.timers.push((timer, None));
    }
}

impl<K: Data, V: Data> Stream<K, V> {
    /// Passes the records through a processor.
    pub fn process<P: Processor<Key = K, Input = V>>(
        &self,
        name: &str,
        processor: P,
    ) -> Stream<K, P::Output> {
        self.process_with_view(name, processor).0
    }

    /// Like [`Stream::process`], with a handle for queries of the processor's state.
    pub fn process_with_view<P: Processor<Key = K, Input = V>>(
        &self,
        name: &str,
        processor: P,
    ) -> (Stream<K, P::Output>, View<K, P::State>) {
        let input = self.by_key(name);
        let store = input.add_store(name, "a processor's state");
        let (mut results, out) = input.with_same_keys();
        results.waits_in(store, 0);
        let operator = Arc::new(Operator {
            processor,
            store,
            out,
        });
        let expiring = operator.clone();
        input.on_expiry(store, move |context| expiring.fire_timers(context));
        input.attach(move |record, context| operator.process(record, context));
        (results, View::of_rows(store))
    }
}

struct Operator<P: Processor> {
    processor: P,
    store: StoreId,
    out: Outlet<P::Key, P::Output>,
}

impl<P: Processor> Operator<P> {
    fn process(&self, record: Record<P::Key, P::Input>, context: &mut Context<'_>) -> Result {
        let Some(key) = context.key(&record.key)? else {
            return Ok(());
        };
        context.observe(self.store, record.timestamp.0, 0)?;
        self.call(P::process, &key, record, context)
    }

    fn fire_timers(&self, context: &mut Context<'_>) -> Result {
        while let Some((due, _)) = context.take_expired(self.store, 0)? {
            self.fire(Timer::EventTime, &due, due.split_time().0, context)?;
        }
        while let Some((due, _)) = context.take_due(self.store, Section::ByWallTime, context.now)? {
            // The wall clock's time in a result would make later records late.
            let timestamp = context.estimated_time(self.store);
            self.fire(Timer::WallClock, &due, timestamp, context)?;
        }
        Ok(())
    }

    fn fire(
        &self,
        timer: fn(Timestamp) -> Timer,
        due: &Key,
        timestamp: i64,
        context: &mut Context<'_>,
    ) -> Result {
        let (time, key) = due.split_time();
        let event = Record::new(
            context.store(self.store).decode(key)?,
            timer(Timestamp(time)),
            timestamp,
        );
        self.call(P::on_timer, key, event, context)
    }

    fn call<T>(
        &self,
        method: fn(&P, T, &mut Scope<P>),
        key: &[u8],
        event: Record<P::Key, T>,
        context: &mut Context<'_>,
    ) -> Result {
        let (now, timestamp) = (Timestamp(context.now), event.timestamp);
        let store = context.store(self.store);
        let (state, _) = store.get::<Row<P::State>>(&Key::of(key))?.unzip();
        let mut scope = Scope {
            state,
            key: event.key,
            timestamp,
            now,
            results: Vec::new(),
            timers: Vec::new(),
        };
        method(&self.processor, event.value, &mut scope);
        store.set(
            &Key::of(key),
            scope.state.map(|state| (state, timestamp.0)).as_ref(),
        )?;
        for (timer, entry) in scope.timers {
            store.set(&timer.key(key), entry.as_ref())?;
        }
        let mut results = scope.results.into_iter();
        results.try_for_each(|value| {
            self.out
                .emit(Record::new(scope.key.clone(), value, timestamp.0), context)
        })
    }
}
