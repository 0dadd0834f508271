//! [`MapProcessor`]: the application's own operator, with a sorted map for each key.

use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Data, Outlet, Record, Stream};
use crate::config::{TIMESTAMP_MAX, millis};
use crate::state::codec::KEY_BYTES_MAX;
use crate::state::{Direction, Key, Section, codec};
use crate::task::{Context, Headers, StoreId};
use crate::{Error, Result};

/// How many waiting records are processed before the task sends their results.
const RESUMED_RECORDS_MAX: usize = 256;

/// Like a [`Processor`](crate::Processor), for keys with too much state to read and write all of it for each record. Each key has
/// a map, whose entries are sorted by their names. An error stops the instance.
pub trait MapProcessor: Sized + Send + Sync + 'static {
    /// The keys of its input and its results.
    type Key: Data;
    /// The values that it gets.
    type Input: Data;
    /// The values of its results.
    type Output: Clone + 'static;

    /// By how much event time must pass a time to close it.
    fn grace(&self) -> Duration {
        Duration::ZERO
    }

    /// Handles a record.
    fn process(&self, value: Self::Input, scope: &mut MapScope<'_, '_, Self>) -> Result;

    /// Handles a timer whose time has closed.
    fn on_timer(&self, _name: &[u8], _scope: &mut MapScope<'_, '_, Self>) -> Result {
        Ok(())
    }
}

/// What a [`MapProcessor`] can see and do for one key. The key and a name have at most 65,000 bytes together.
pub struct MapScope<'a, 'task, P: MapProcessor> {
    operator: &'a Operator<P>,
    context: &'a mut Context<'task>,
    key: P::Key,
    key_bytes: &'a [u8],
    timestamp: i64,
    /// For a record that has waited: its entry, and its position if it was paused.
    resumed: Option<(Key, Option<Position>)>,
}

type Position = bytes::Bytes;

/// A paused record, or one behind it. They are stored as timers of the wall clock, with a sequence number for the time.
#[derive(Serialize, Deserialize)]
struct Waiting<K, V> {
    key: K,
    value: V,
    timestamp: i64,
    headers: Headers,
    position: Option<Position>,
}

impl<P: MapProcessor> MapScope<'_, '_, P> {
    /// The key of the record or timer.
    pub fn key(&self) -> &P::Key {
        &self.key
    }

    /// An entry's value.
    pub fn get<T: DeserializeOwned>(&mut self, name: &[u8]) -> Result<Option<T>> {
        let entry = self.entry(name)?;
        self.context.store(self.operator.store).get(&entry)
    }

    /// Sets an entry's value. `None` removes it.
    pub fn set<T: Serialize>(&mut self, name: &[u8], value: Option<&T>) -> Result {
        let entry = self.entry(name)?;
        self.context.store(self.operator.store).set(&entry, value)
    }

    /// The names and values from one name up to another, which is left out.
    pub fn range<T: DeserializeOwned>(
        &mut self,
        from: &[u8],
        to: &[u8],
    ) -> Result<impl Iterator<Item = Result<(Vec<u8>, T)>> + use<'_, T, P>> {
        self.scan(from, to, Direction::Ascending)
    }

    /// The same entries, beginning with the last.
    pub fn reverse_range<T: DeserializeOwned>(
        &mut self,
        from: &[u8],
        to: &[u8],
    ) -> Result<impl Iterator<Item = Result<(Vec<u8>, T)>> + use<'_, T, P>> {
        self.scan(from, to, Direction::Descending)
    }

    fn scan<T: DeserializeOwned>(
        &mut self,
        from: &[u8],
        to: &[u8],
        direction: Direction,
    ) -> Result<impl Iterator<Item = Result<(Vec<u8>, T)>> + use<'_, T, P>> {
        let (from, to, key_length) = (self.entry(from)?, self.entry(to)?, self.key_bytes.len());
        let entries = self.context.store(self.operator.store).cache.scan(
            &Key::of(self.key_bytes),
            &from,
            &to,
            direction,
        )?;
        Ok(entries.map(move |entry| {
            let (key, value) = entry?;
            let value = rmp_serde::from_slice(&value).map_err(|error| {
                Error::Data(format!("a map has an entry of another type: {error}"))
            })?;
            Ok((key.body()[key_length..].to_vec(), value))
        }))
    }

    /// Has [`MapProcessor::on_timer`] called once with this name, when the time closes.
    pub fn set_timer(&mut self, time: Timestamp, name: &[u8]) -> Result {
        let timer = Key::due(time.0.min(TIMESTAMP_MAX)).bytes(self.entry(name)?.body());
        self.context
            .store(self.operator.store)
            .put(&timer, &self.key_bytes.len())
    }

    /// Whether the time has closed. If so, the record is [counted](crate::Counters::late).
    pub fn is_late_for(&mut self, time: Timestamp) -> bool {
        let Operator { store, delay, .. } = *self.operator;
        let is_late = time.0.max(0) <= self.context.store(store).header.closed_until(delay);
        if is_late {
            self.context.report_late(store, self.timestamp);
        }
        is_late
    }

    /// Passes on a result with this key, and the time of the record or timer.
    pub fn emit(&mut self, value: P::Output) -> Result {
        self.emit_at(Timestamp(self.timestamp), value)
    }

    /// The same with another time.
    pub fn emit_at(&mut self, time: Timestamp, value: P::Output) -> Result {
        let result = Record::new(self.key.clone(), value, time.0.clamp(0, TIMESTAMP_MAX));
        (self.context).without_copy(|context| self.operator.out.emit(result, context))
    }

    /// Leaves the rest of a large job for another call of [`MapProcessor::process`], which gets this value and
    /// [position](Self::paused_at). The task can commit meanwhile. Other records and timers wait.
    pub fn pause(&mut self, value: P::Input, position: &impl Serialize) -> Result {
        let mut bytes = Vec::new();
        codec::encode(position, &mut bytes)?;
        self.wait(value, Some(bytes.into()))
    }

    /// The position at which this record was [paused](Self::pause), if it was.
    pub fn paused_at<T: DeserializeOwned>(&mut self) -> Result<Option<T>> {
        let position = self.resumed.as_ref().and_then(|(_, it)| it.as_ref());
        position
            .map(|it| self.context.store(self.operator.store).decode(it))
            .transpose()
    }

    fn wait(&mut self, value: P::Input, position: Option<Position>) -> Result {
        (self.context.state.needs_tick, self.context.state.is_paused) = (true, true);
        let waiting = Waiting {
            key: &self.key,
            value,
            timestamp: self.timestamp,
            headers: self.context.headers(),
            position,
        };
        let store = self.context.store(self.operator.store);
        store.header.sequence += 1;
        let last = Key::new(Section::ByWallTime).number(store.header.sequence);
        store.put(
            &self.resumed.take().map_or(last, |(entry, _)| entry),
            &waiting,
        )
    }

    fn entry(&self, name: &[u8]) -> Result<Key> {
        match self.key_bytes.len() + name.len() {
            ..=KEY_BYTES_MAX => Ok(Key::of(self.key_bytes).bytes(name)),
            bytes => Err(Error::Data(format!(
                "a key and a name have {bytes} bytes, and a store takes at most {KEY_BYTES_MAX}"
            ))),
        }
    }
}

impl<K: Data, V: Data> Stream<K, V> {
    /// Passes the records through a processor with maps.
    pub fn process_with_maps<P: MapProcessor<Key = K, Input = V>>(
        &self,
        name: &str,
        processor: P,
    ) -> Stream<K, P::Output> {
        let input = self.by_key(name);
        let store = input.add_store(name, "a processor's maps");
        let (mut results, out) = input.with_same_keys();
        results.waits_in(store, 0);
        let operator = Arc::new(Operator {
            delay: millis(processor.grace()),
            processor,
            store,
            out,
        });
        let expiring = operator.clone();
        input.on_expiry(store, move |context| {
            expiring.resume(context)?;
            expiring.fire_timers(context)
        });
        input.attach(move |record, context| operator.process(record, context));
        results
    }
}

struct Operator<P: MapProcessor> {
    processor: P,
    delay: i64,
    store: StoreId,
    out: Outlet<P::Key, P::Output>,
}

impl<P: MapProcessor> Operator<P> {
    fn process(&self, record: Record<P::Key, P::Input>, context: &mut Context<'_>) -> Result {
        let Some(key_bytes) = context.key(&record.key)? else {
            return Ok(());
        };
        if self.first_waiting(context)?.is_none() {
            context.observe(self.store, record.timestamp.0, self.delay)?;
        }
        let mut scope = MapScope {
            operator: self,
            context,
            key: record.key,
            key_bytes: &key_bytes,
            timestamp: record.timestamp.0,
            resumed: None,
        };
        match self.first_waiting(scope.context)? {
            Some(_) => scope.wait(record.value, None),
            None => self.processor.process(record.value, &mut scope),
        }
    }

    fn first_waiting(&self, context: &mut Context<'_>) -> Result<Option<Key>> {
        context
            .store(self.store)
            .first_due(Section::ByWallTime, i64::MAX)
    }

    fn resume(&self, context: &mut Context<'_>) -> Result {
        for _ in 0..RESUMED_RECORDS_MAX {
            let Some(entry) = self.first_waiting(context)? else {
                return Ok(());
            };
            let store = context.store(self.store);
            let bytes = store.remove(&entry)?.unwrap_or_default();
            let Waiting {
                key,
                value,
                timestamp,
                headers,
                position,
            } = store.decode(&bytes)?;
            let key_bytes = &context.encode_key(&key)?.unwrap_or_default();
            context.with_headers(headers, |context| {
                let resumed = Some((entry, position));
                self.processor.process(
                    value,
                    &mut MapScope {
                        operator: self,
                        context,
                        key,
                        key_bytes,
                        timestamp,
                        resumed,
                    },
                )
            })?;
            if context.state.is_paused {
                break;
            }
        }
        (context.state.needs_tick, context.state.is_paused) = (true, true);
        Ok(())
    }

    fn fire_timers(&self, context: &mut Context<'_>) -> Result {
        while self.first_waiting(context)?.is_none() {
            let Some((timer, key_length)) = context.take_expired(self.store, self.delay)? else {
                break;
            };
            let (store, (timestamp, rest)) = (context.store(self.store), timer.split_time());
            let (key_bytes, name) = rest.split_at(store.decode(&key_length)?);
            let mut scope = MapScope {
                operator: self,
                key: store.decode(key_bytes)?,
                context,
                key_bytes,
                timestamp,
                resumed: None,
            };
            self.processor.on_timer(name, &mut scope)?;
        }
        Ok(())
    }
}
