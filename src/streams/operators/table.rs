//! [`Table`], and its operators other than joins and aggregates.

use super::{Data, Stream, View};
use crate::state::Key;
use crate::task::{Output, StoreId};
use crate::Topic;

/// The latest value of each key. It passes on every change, and takes no space until an operator needs its values.
#[derive(Clone)]
pub struct Table<K, V> {
    pub(super) changes: Stream<K, Option<V>>,
    /// If a store has its values.
    pub(super) view: Option<View<K, V>>,
}

/// An entry of a table's store: the value and its timestamp.
pub(super) type Row<V> = (V, i64);

impl<K: Data, V: Clone + 'static> Stream<K, V> {
    /// The latest value of each key.
    pub fn to_table(&self) -> Table<K, V> {
        self.map_values(Some).changes_to_table()
    }
}

impl<K: Data, V: Clone + 'static> Stream<K, Option<V>> {
    /// The latest value of each key, which `None` deletes.
    pub fn changes_to_table(&self) -> Table<K, V> {
        Table::of(
            self.then(|record, context, out| match context.key(&record.key)? {
                Some(_) => out.emit(record, context),
                None => Ok(()),
            }),
        )
    }
}

impl<K: Clone + 'static, V: Clone + 'static> Table<K, V> {
    pub(super) fn of(changes: Stream<K, Option<V>>) -> Self {
        Table {
            changes,
            view: None,
        }
    }

    /// The rows for which the condition holds. A change to another value is passed on as a deletion.
    pub fn filter(&self, holds: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        Table::of(self.changes.then(move |mut change, context, out| {
            change.value = change.value.filter(|value| holds(&change.key, value));
            out.emit(change, context)
        }))
    }

    /// Replaces each value.
    pub fn map_values<W: Clone + 'static>(
        &self,
        map: impl Fn(V) -> W + Send + Sync + 'static,
    ) -> Table<K, W> {
        Table::of(self.changes.map_values(move |value| value.map(&map)))
    }

    /// Each new value, and `None` for each deletion.
    pub fn changes(&self) -> Stream<K, Option<V>> {
        self.changes.clone()
    }

    /// Each new value, without the deletions.
    pub fn updates(&self) -> Stream<K, V> {
        self.changes.flat_map_values(|value| value)
    }

    /// Writes each change to a topic, a deletion as a null value. A missing topic is created as a compacted one.
    pub fn to(&self, topic: &Topic<K, V>) {
        // A compacted topic refuses the null that an ignored key becomes.
        let output = Output {
            topic: topic.name.clone(),
            is_table: size_of::<K>() > 0,
        };
        self.changes.write(topic, output, Option::as_ref);
    }
}

impl<K: Data, V: Data> Table<K, V> {
    /// Keeps its values in a store, so that they can be [queried](Table::view), or shared by several joins with streams.
    pub fn materialize(&self, name: &str) -> Self {
        let changes = self.by_key(name).changes;
        let store = changes.add_store(name, "a table");
        let stored = changes.then(move |change, context, out| {
            let Some(key) = context.key(&change.key)? else {
                return Ok(());
            };
            let row: Option<Row<&V>> = change
                .value
                .as_ref()
                .map(|value| (value, change.timestamp.0));
            context.store(store).set(&Key::of(&key), row.as_ref())?;
            out.emit(change, context)
        });
        Table::stored_in(store, stored)
    }

    /// A handle for [queries](crate::Instance::get). The table must be an aggregate, or [materialized](Table::materialize). That of
    /// windows has the open ones.
    pub fn view(&self) -> View<K, V> {
        self.view.clone().unwrap_or_else(|| {
            self.changes
                .topology
                .refuse("a view needs a table with a store: call materialize first".into());
            View::of_rows(StoreId::MAX)
        })
    }

    pub(super) fn stored_in(store: StoreId, changes: Stream<K, Option<V>>) -> Self {
        Table {
            changes,
            view: Some(View::of_rows(store)),
        }
    }
}
