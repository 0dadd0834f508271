//! Aggregates over sessions.
//!
//! A session has two entries. One is under its key and end, with the aggregate and the start. The other is under its end, start and
//! key, and makes it expire.

use std::sync::Arc;
use std::time::Duration;

use super::aggregate::{Fold, reducing, starting_at};
use super::change::{Change, OldValues};
use super::view::encoded;
use super::windows::Emit;
use super::{Data, Outlet, Record, Stream, Table, View, Windowed};
use crate::Result;
use crate::config::millis;
use crate::state::codec::split_number;
use crate::state::{Key, Section, Store};
use crate::task::{Context, StoreId};

/// Periods in which the records of a key follow each other closely, by event time.
#[derive(Clone, Copy, Debug)]
pub struct Sessions {
    gap: i64,
    grace: i64,
}

impl Sessions {
    /// A longer pause than this separates two sessions.
    pub fn with_gap(gap: Duration) -> Sessions {
        Sessions {
            gap: millis(gap),
            grace: 0,
        }
    }

    /// Keeps each session open for this long after its gap, for records that are out of order. The default is 0.
    pub fn grace(self, grace: Duration) -> Sessions {
        Sessions {
            grace: millis(grace),
            ..self
        }
    }

    /// How long after its last record a session is closed.
    fn closes_after(self) -> i64 {
        self.gap + self.grace + 1
    }
}

/// A stream that is about to be aggregated by key and session.
#[derive(Clone)]
pub struct SessionStream<K, V> {
    stream: Stream<K, V>,
    sessions: Sessions,
    emit: Emit,
}

impl<K: Data, V: Clone + 'static> Stream<K, V> {
    /// Groups the records by key and session. A record whose session would be closed already is skipped and
    /// [counted](crate::Counters::late).
    pub fn sessions(&self, sessions: Sessions) -> SessionStream<K, V> {
        SessionStream {
            stream: self.clone(),
            sessions,
            emit: Emit::EachUpdate,
        }
    }
}

impl<K: Data, V: Clone + 'static> SessionStream<K, V> {
    /// Gives one result for each session, when that closes. By default each record gives an update, after the deletion of the
    /// sessions that it extends.
    pub fn final_results(self) -> Self {
        SessionStream {
            emit: Emit::OnClose,
            ..self
        }
    }

    /// Like [`Stream::count`].
    pub fn count(&self, name: &str) -> Table<Windowed<K>, u64> {
        let ones = SessionStream {
            stream: self.stream.map_values(|_| 1),
            sessions: self.sessions,
            emit: self.emit,
        };
        ones.reduce(name, |count, more| count + more)
    }
}

impl<K: Data, V: Data> SessionStream<K, V> {
    /// Like [`Stream::reduce`]. It also combines two sessions that a record connects.
    pub fn reduce(
        &self,
        name: &str,
        combine: impl Fn(V, V) -> V + Send + Sync + 'static,
    ) -> Table<Windowed<K>, V> {
        let fold = Arc::new(reducing(combine));
        self.fold(name, fold.clone(), fold)
    }

    /// Like [`Stream::aggregate`]. As in Kafka Streams, each record begins with `initial`, to which `merge` adds the sessions that
    /// the record extends, the earlier one first. So `initial` should be neutral, like 0 for a sum.
    pub fn aggregate<A: Data>(
        &self,
        name: &str,
        initial: A,
        add: impl Fn(&mut A, V) + Send + Sync + 'static,
        merge: impl Fn(&mut A, A) + Send + Sync + 'static,
    ) -> Table<Windowed<K>, A> {
        let merge = starting_at(initial.clone(), merge);
        self.fold(name, Arc::new(starting_at(initial, add)), Arc::new(merge))
    }

    fn fold<A: Data>(
        &self,
        name: &str,
        add: Arc<dyn Fold<V, A>>,
        merge: Arc<dyn Fold<A, A>>,
    ) -> Table<Windowed<K>, A> {
        let (input, sessions, emit) = (self.stream.by_key(name), self.sessions, self.emit);
        let store = input.add_store(name, format!("sessions with a gap of {} ms", sessions.gap));
        let (mut changes, out) = input.with_other_keys();
        if emit == Emit::OnClose {
            changes.waits_in(store, 0);
        }
        let old_values = OldValues::default();
        let operator = Arc::new(Operator {
            sessions,
            emit,
            store,
            add,
            merge,
            old_values: old_values.clone(),
            out,
        });
        let expiring = operator.clone();
        input.on_expiry(store, move |context| expiring.close(context));
        input.attach(move |record, context| operator.process(record, context));
        let view = View {
            store,
            section: Section::ByKey,
            locate: |session: &Windowed<K>| {
                Ok(Key::of(&encoded(&session.key)?).number(session.end.0))
            },
            read: Arc::new(read),
        };
        Table::stored_in(view, changes, old_values)
    }
}

struct Operator<K, V, A> {
    sessions: Sessions,
    emit: Emit,
    store: StoreId,
    add: Arc<dyn Fold<V, A>>,
    merge: Arc<dyn Fold<A, A>>,
    old_values: OldValues,
    out: Outlet<Windowed<K>, Change<A>>,
}

impl<K: Data, V: Data, A: Data> Operator<K, V, A> {
    fn process(&self, record: Record<K, V>, context: &mut Context<'_>) -> Result {
        let (Some(key), timestamp) = (context.key(&record.key)?, record.timestamp.0) else {
            return Ok(());
        };
        let closed_until = context.observe(self.store, timestamp, self.sessions.closes_after())?;
        let neighbours =
            self.neighbours(context.store(self.store), &key, timestamp, closed_until)?;
        let start = neighbours
            .iter()
            .map(|(it, _)| it.start.0)
            .fold(timestamp, i64::min);
        let end = neighbours
            .iter()
            .map(|(it, _)| it.end.0)
            .fold(timestamp, i64::max);
        if end <= closed_until {
            context.report_late(self.store, timestamp);
            return Ok(());
        }
        let (mut merged, mut old) = (None, None);
        for (session, aggregate) in neighbours {
            old = self.old_values.are_requested().then(|| aggregate.clone());
            merged = Some((self.merge)(merged, aggregate));
            // As in Kafka Streams, only a session of one millisecond is updated in place.
            if start < end {
                let store = context.store(self.store);
                store.remove(&Key::of(&key).number(session.end.0))?;
                store.remove(&Key::due(session.end.0).number(session.start.0).bytes(&key))?;
                let deletion = Change {
                    old: old.take(),
                    new: None,
                };
                self.emit_if(Emit::EachUpdate, session, deletion, context)?;
            }
        }
        let aggregate = (self.add)(merged, record.value);
        let store = context.store(self.store);
        store.put(&Key::of(&key).number(end), &(&aggregate, start))?;
        store.put(&Key::due(end).number(start).bytes(&key), &())?;
        self.emit_if(
            Emit::EachUpdate,
            Windowed::new(record.key, start, end),
            Change {
                old,
                new: Some(aggregate),
            },
            context,
        )
    }

    /// The open sessions within the gap of the timestamp: at most one on each side.
    fn neighbours(
        &self,
        store: &mut Store,
        key: &[u8],
        timestamp: i64,
        closed_until: i64,
    ) -> Result<Vec<(Windowed<K>, A)>> {
        let from = Key::of(key).number((timestamp - self.sessions.gap).max(closed_until + 1));
        let entries: Vec<_> = store
            .cache
            .range(&from, &Key::of(key).number(i64::MAX))
            .take(2)
            .collect::<Result<_>>()?;
        let mut sessions: Vec<_> = entries
            .iter()
            .map(|(key, value)| read(store, key, value))
            .collect::<Result<_>>()?;
        sessions.retain(|(it, _)| it.start.0 <= timestamp + self.sessions.gap);
        Ok(sessions)
    }

    fn close(&self, context: &mut Context<'_>) -> Result {
        while let Some((due, _)) = context.take_expired(self.store, self.sessions.closes_after())? {
            let (end, rest) = due.split_time();
            let (_start, key) = split_number(rest);
            let (store, key) = (context.store(self.store), Key::of(key).number(end));
            if let Some(value) = store.remove(&key)? {
                let (session, aggregate) = read(store, &key, &value)?;
                self.emit_if(Emit::OnClose, session, Change::to(Some(aggregate)), context)?;
            }
        }
        Ok(())
    }

    fn emit_if(
        &self,
        wanted: Emit,
        session: Windowed<K>,
        change: Change<A>,
        context: &mut Context<'_>,
    ) -> Result {
        let end = session.end.0;
        match self.emit == wanted {
            true => self.out.emit(Record::new(session, change, end), context),
            false => Ok(()),
        }
    }
}

fn read<K: Data, A: Data>(store: &Store, key: &Key, value: &[u8]) -> Result<(Windowed<K>, A)> {
    let (key, end) = key
        .body()
        .split_at(key.body().len().saturating_sub(size_of::<i64>()));
    let (aggregate, start) = store.decode(value)?;
    Ok((
        Windowed::new(store.decode(key)?, start, split_number(end).0),
        aggregate,
    ))
}
