//! Aggregates over tumbling and hopping windows.
//!
//! The store's keys are a window's end and a record's key, so windows close in the order of their entries.

use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;
use serde::{Deserialize, Serialize};

use super::aggregate::{Fold, reducing, starting_at};
use super::change::{Change, OldValues};
use super::table::Row;
use super::view::encoded;
use super::{Data, Record, Stream, Table, View};
use crate::Result;
use crate::config::millis;
use crate::state::{Key, Section, Store};
use crate::task::StoreId;

/// A record updates each of its windows.
const WINDOWS_PER_RECORD_MAX: i64 = 100_000;

/// A key in one window or session.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Windowed<K> {
    /// The records' key.
    pub key: K,
    /// Its first millisecond.
    pub start: Timestamp,
    /// The first millisecond after a window, or the last timestamp in a session.
    pub end: Timestamp,
}

impl<K> Windowed<K> {
    /// The times are in milliseconds since 1970.
    pub fn new(key: K, start: i64, end: i64) -> Self {
        Windowed {
            key,
            start: Timestamp(start),
            end: Timestamp(end),
        }
    }
}

/// Windows of one size by event time, counted from the beginning of 1970 in UTC.
#[derive(Clone, Copy, Debug)]
pub struct Windows {
    size: i64,
    advance: i64,
    grace: i64,
}

impl Windows {
    /// Each begins where the previous one ends.
    pub fn tumbling(size: Duration) -> Windows {
        Windows::hopping(size, size)
    }

    /// One begins every `advance`, so they overlap.
    pub fn hopping(size: Duration, advance: Duration) -> Windows {
        Windows {
            size: millis(size),
            advance: millis(advance),
            grace: 0,
        }
    }

    /// Keeps each window open for this long after its end, for records that are out of order. The default is 0.
    pub fn grace(self, grace: Duration) -> Windows {
        Windows {
            grace: millis(grace),
            ..self
        }
    }

    /// The ends of the windows that contain the timestamp.
    fn ends(self, timestamp: i64) -> impl Iterator<Item = i64> {
        let first = (timestamp - self.size + self.advance).max(0) / self.advance;
        (first..=timestamp / self.advance).map(move |number| number * self.advance + self.size)
    }

    fn read<K: Data, A: Data>(
        self,
        store: &Store,
        key: &Key,
        row: &[u8],
    ) -> Result<Record<Windowed<K>, A>> {
        let (end, key) = key.split_time();
        let (aggregate, timestamp): Row<A> = store.decode(row)?;
        Ok(Record::new(
            Windowed::new(store.decode(key)?, end - self.size, end),
            aggregate,
            timestamp,
        ))
    }

    fn view<K: Data, A: Data>(self, store: StoreId) -> View<Windowed<K>, A> {
        View {
            store,
            section: Section::ByEventTime,
            locate: |window| Ok(Key::due(window.end.0).bytes(&encoded(&window.key)?)),
            read: Arc::new(move |store, key, row| {
                self.read(store, key, row).map(|it| (it.key, it.value))
            }),
        }
    }
}

/// When the aggregate of a window is passed on.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Emit {
    EachUpdate,
    OnClose,
}

/// A stream that is about to be aggregated by key and window.
#[derive(Clone)]
pub struct WindowedStream<K, V> {
    stream: Stream<K, V>,
    windows: Windows,
    emit: Emit,
}

impl<K: Data, V: Clone + 'static> Stream<K, V> {
    /// Groups the records by key and window. Those of a closed window are skipped and [counted](crate::Counters::late).
    pub fn windows(&self, windows: Windows) -> WindowedStream<K, V> {
        let Windows { size, advance, .. } = windows;
        if !(1..=size).contains(&advance) || size / advance > WINDOWS_PER_RECORD_MAX {
            self.topology.refuse(format!(
                "windows of {size} ms can't advance by {advance} ms: both must be positive, \
                 and a record must be in 1 to {WINDOWS_PER_RECORD_MAX} windows"
            ));
        }
        WindowedStream {
            stream: self.clone(),
            windows,
            emit: Emit::EachUpdate,
        }
    }
}

impl<K: Data, V: Clone + 'static> WindowedStream<K, V> {
    /// Gives one result for each key and window, when that closes. By default each record gives an update.
    pub fn final_results(self) -> Self {
        WindowedStream {
            emit: Emit::OnClose,
            ..self
        }
    }

    /// Like [`Stream::count`].
    pub fn count(&self, name: &str) -> Table<Windowed<K>, u64> {
        let keys = WindowedStream {
            stream: self.stream.map_values(drop),
            windows: self.windows,
            emit: self.emit,
        };
        keys.aggregate(name, 0, |count, ()| *count += 1)
    }
}

impl<K: Data, V: Data> WindowedStream<K, V> {
    /// Like [`Stream::reduce`].
    pub fn reduce(
        &self,
        name: &str,
        combine: impl Fn(V, V) -> V + Send + Sync + 'static,
    ) -> Table<Windowed<K>, V> {
        self.fold(name, reducing(combine))
    }

    /// Like [`Stream::aggregate`].
    pub fn aggregate<A: Data>(
        &self,
        name: &str,
        initial: A,
        add: impl Fn(&mut A, V) + Send + Sync + 'static,
    ) -> Table<Windowed<K>, A> {
        self.fold(name, starting_at(initial, add))
    }

    fn fold<A: Data>(&self, name: &str, fold: impl Fold<V, A>) -> Table<Windowed<K>, A> {
        let (input, windows, emit) = (self.stream.by_key(name), self.windows, self.emit);
        let Windows {
            size,
            advance,
            grace,
        } = windows;
        let store = input.add_store(name, format!("windows of {size} ms every {advance} ms"));
        let (mut changes, out) = input.with_other_keys();
        if emit == Emit::OnClose {
            changes.waits_in(store, size);
        }

        let closed = out.clone();
        input.on_expiry(store, move |context| {
            while let Some((key, row)) = context.take_expired(store, grace)? {
                if emit == Emit::OnClose {
                    closed.emit(
                        windows
                            .read(context.store(store), &key, &row)?
                            .map_value(|result| Change::to(Some(result))),
                        context,
                    )?;
                }
            }
            Ok(())
        });

        let old_values = OldValues::default();
        let replaced = old_values.clone();
        input.attach(move |record, context| {
            let (Some(key), Timestamp(timestamp)) = (context.key(&record.key)?, record.timestamp)
            else {
                return Ok(());
            };
            let closed_until = context.observe(store, timestamp, grace)?;
            for end in windows.ends(timestamp) {
                if end <= closed_until {
                    context.report_late(store, timestamp);
                    continue;
                }
                let add = |row| fold.add_to(row, record.value.clone(), timestamp);
                let (store, key) = (context.store(store), Key::due(end).bytes(&key));
                let old = match emit {
                    Emit::EachUpdate => replaced.read(store, &key)?,
                    Emit::OnClose => None,
                };
                let (aggregate, latest) = store.update(&key, add)?;
                if emit == Emit::EachUpdate {
                    let window = Windowed::new(record.key.clone(), end - size, end);
                    let new = Some(aggregate);
                    out.emit(Record::new(window, Change { old, new }, latest), context)?;
                }
            }
            Ok(())
        });
        Table::stored_in(windows.view(store), changes, old_values)
    }
}
