//! Aggregates over all time: of a stream's records, and of a table's rows.

use super::change::{Change, OldValues};
use super::table::Row;
use super::view::encoded;
use super::{Data, Record, Stream, Table, View};
use crate::state::Key;

/// Adds a value to the aggregate so far.
pub(super) trait Fold<V, A>: Fn(Option<A>, V) -> A + Send + Sync + 'static {
    /// The row has the latest timestamp of its records.
    fn add_to(&self, row: Option<Row<A>>, value: V, timestamp: i64) -> Row<A> {
        let (aggregate, latest) = row.unzip();
        (self(aggregate, value), timestamp.max(latest.unwrap_or(0)))
    }
}

impl<V, A, F: Fn(Option<A>, V) -> A + Send + Sync + 'static> Fold<V, A> for F {}

pub(super) fn starting_at<V, A: Data>(
    initial: A,
    add: impl Fn(&mut A, V) + Send + Sync + 'static,
) -> impl Fold<V, A> {
    move |aggregate: Option<A>, value| {
        let mut aggregate = aggregate.unwrap_or_else(|| initial.clone());
        add(&mut aggregate, value);
        aggregate
    }
}

pub(super) fn reducing<V>(combine: impl Fn(V, V) -> V + Send + Sync + 'static) -> impl Fold<V, V> {
    move |so_far, value| match so_far {
        Some(so_far) => combine(so_far, value),
        None => value,
    }
}

impl<K: Data, V: Clone + 'static> Stream<K, V> {
    /// The number of records of each key.
    pub fn count(&self, name: &str) -> Table<K, u64> {
        self.map_values(drop)
            .aggregate(name, 0, |count, ()| *count += 1)
    }
}

impl<K: Data, V: Data> Stream<K, V> {
    /// Combines the values of each key: the result so far with the next one.
    pub fn reduce(
        &self,
        name: &str,
        combine: impl Fn(V, V) -> V + Send + Sync + 'static,
    ) -> Table<K, V> {
        self.fold(name, reducing(combine))
    }

    /// Adds the values of each key to an aggregate.
    pub fn aggregate<A: Data>(
        &self,
        name: &str,
        initial: A,
        add: impl Fn(&mut A, V) + Send + Sync + 'static,
    ) -> Table<K, A> {
        self.fold(name, starting_at(initial, add))
    }

    fn fold<A: Data>(&self, name: &str, fold: impl Fold<V, A>) -> Table<K, A> {
        let input = self.by_key(name);
        let store = input.add_store(name, "aggregates");
        let old_values = OldValues::default();
        let replaced = old_values.clone();
        let changes = input.then(move |record, context, out| {
            let Some(key) = context.key(&record.key)? else {
                return Ok(());
            };
            let add = |row| fold.add_to(row, record.value, record.timestamp.0);
            let (store, key) = (context.store(store), Key::of(&key));
            let old = replaced.read(store, &key)?;
            let (aggregate, timestamp) = store.update(&key, add)?;
            let new = Some(aggregate);
            out.emit(
                Record::new(record.key, Change { old, new }, timestamp),
                context,
            )
        });
        Table::stored_in(View::of_rows(store), changes, old_values)
    }
}

/// The rows of a table in groups. When a row changes, its old value leaves its group and the new one joins its own.
#[derive(Clone)]
pub struct GroupedTable<K, G, V>(Table<K, (G, V)>);

/// What leaves a group, and what joins it. In arrays, values that are encoded as nil differ from missing ones.
type Exchange<V> = (Option<[V; 1]>, Option<[V; 1]>);

impl<K: Data, V: Clone + 'static> Table<K, V> {
    /// Gives each row its group, and the value that it contributes there.
    pub fn group_by<G: Data, W: Data>(
        &self,
        select: impl Fn(&K, V) -> (G, W) + Send + Sync + 'static,
    ) -> GroupedTable<K, G, W> {
        GroupedTable(Table::of(self.changes.then(move |change, context, out| {
            let member = change.value.new.map(|value| select(&change.key, value));
            out.emit(Record::new(change.key, member, change.timestamp.0), context)
        })))
    }
}

impl<K: Data, G: Data, V: Data> GroupedTable<K, G, V> {
    /// The number of rows in each group. An emptied group stays, with 0.
    pub fn count(&self, name: &str) -> Table<G, u64> {
        self.aggregate(name, 0, |count, _| *count += 1, |count, _| *count -= 1)
    }

    /// An aggregate of the rows in each group.
    pub fn aggregate<A: Data>(
        &self,
        name: &str,
        initial: A,
        add: impl Fn(&mut A, V) + Send + Sync + 'static,
        remove: impl Fn(&mut A, V) + Send + Sync + 'static,
    ) -> Table<G, A> {
        let exchanges = self.exchanges(&format!("{name}-rows"));
        exchanges.aggregate(name, initial, move |aggregate, (old, new)| {
            old.into_iter().for_each(|[value]| remove(aggregate, value));
            new.into_iter().for_each(|[value]| add(aggregate, value));
        })
    }

    fn exchanges(&self, name: &str) -> Stream<G, Exchange<V>> {
        let changes = self.0.by_key(name).changes();
        let store = changes.add_store(name, "the groups of rows");
        let (exchanges, out) = changes.with_other_keys();
        changes.attach(move |change, context| {
            let Some(key) = context.key(&change.key)? else {
                return Ok(());
            };
            let old: Option<(G, V)> = context.store(store).get(&Key::of(&key))?;
            context
                .store(store)
                .set(&Key::of(&key), change.value.as_ref())?;
            let mut emit = |group, exchange| {
                out.emit(Record::new(group, exchange, change.timestamp.0), context)
            };
            match (old, change.value) {
                // In one step, so that the group is never seen without the row.
                (Some((from, old)), Some((to, new))) if encoded(&from)? == encoded(&to)? => {
                    emit(to, (Some([old]), Some([new])))
                }
                (old, new) => {
                    old.map_or(Ok(()), |(group, old)| emit(group, (Some([old]), None)))?;
                    new.map_or(Ok(()), |(group, new)| emit(group, (None, Some([new]))))
                }
            }
        });
        exchanges
    }
}
