//! [`MapProcessor`]: the application's own operator, with a sorted map for each key.

use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;
use serde::de::DeserializeOwned;
use serde::Serialize;

use super::{Data, Outlet, Record, Stream};
use crate::config::{millis, TIMESTAMP_MAX};
use crate::state::codec::KEY_BYTES_MAX;
use crate::state::Key;
use crate::task::{Context, StoreId};
use crate::{Error, Result};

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
    ) -> Result<impl Iterator<Item = Result<(Vec<u8>, T)>> + '_> {
        let (from, to, key_length) = (self.entry(from)?, self.entry(to)?, self.key_bytes.len());
        let entries = self
            .context
            .store(self.operator.store)
            .cache
            .range(&from, &to);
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
        let result = Record::new(self.key.clone(), value, self.timestamp);
        self.operator.out.emit(result, self.context)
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
        input.on_expiry(store, move |context| expiring.fire_timers(context));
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
        context.observe(self.store, record.timestamp.0, self.delay)?;
        let mut scope = MapScope {
            operator: self,
            context,
            key: record.key,
            key_bytes: &key_bytes,
            timestamp: record.timestamp.0,
        };
        self.processor.process(record.value, &mut scope)
    }

    fn fire_timers(&self, context: &mut Context<'_>) -> Result {
        while let Some((timer, key_length)) = context.take_expired(self.store, self.delay)? {
            let (store, (timestamp, rest)) = (context.store(self.store), timer.split_time());
            let (key_bytes, name) = rest.split_at(store.decode(&key_length)?);
            let mut scope = MapScope {
                operator: self,
                key: store.decode(key_bytes)?,
                context,
                key_bytes,
                timestamp,
            };
            self.processor.on_timer(name, &mut scope)?;
        }
        Ok(())
    }
}
