//! [`Table`], and its operators other than joins and aggregates.

use super::change::{Change, OldValues};
use super::{Data, Stream, View};
use crate::Topic;
use crate::state::Key;
use crate::task::{Output, StoreId};

/// The latest value of each key. It passes on every change, and takes no space until an operator needs its values.
#[derive(Clone)]
pub struct Table<K, V> {
    pub(super) changes: Stream<K, Change<V>>,
    /// If it comes from an operator that knows them.
    pub(super) old_values: Option<OldValues>,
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
            changes: changes.map_values(Change::to),
            old_values: None,
            view: None,
        }
    }

    fn derive<W>(&self, changes: Stream<K, Change<W>>) -> Table<K, W> {
        Table {
            changes,
            old_values: self.old_values.clone(),
            view: None,
        }
    }

    /// The rows for which the condition holds. A change to another value is passed on as a deletion.
    ///
    /// After an aggregate, a join or [`Table::materialize`], only rows for which it held are deleted. To tell, the condition and
    /// any [`Table::map_values`] in between also get the old value.
    pub fn filter(&self, holds: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        self.old_values.iter().for_each(OldValues::request);
        let knows_old = self.old_values.is_some();
        self.derive(self.changes.then(move |mut change, context, out| {
            let keep = |value| holds(&change.key, &value).then_some(value);
            change.value = change.value.filter_map(keep);
            match (&change.value.old, &change.value.new) {
                (None, None) if knows_old => Ok(()),
                _ => out.emit(change, context),
            }
        }))
    }

    /// Replaces each value.
    pub fn map_values<W: Clone + 'static>(
        &self,
        map: impl Fn(V) -> W + Send + Sync + 'static,
    ) -> Table<K, W> {
        self.filter_map(move |value| Some(map(value)))
    }

    pub(super) fn filter_map<W: Clone + 'static>(
        &self,
        map: impl Fn(V) -> Option<W> + Send + Sync + 'static,
    ) -> Table<K, W> {
        self.derive(self.changes.map_values(move |it| it.filter_map(&map)))
    }

    /// Each new value, and `None` for each deletion.
    pub fn changes(&self) -> Stream<K, Option<V>> {
        self.changes.map_values(|change| change.new)
    }

    /// Each new value, without the deletions.
    pub fn updates(&self) -> Stream<K, V> {
        self.changes.flat_map_values(|change| change.new)
    }

    /// Writes each change to a topic, a deletion as a null value. A missing topic is created as a compacted one.
    pub fn to(&self, topic: &Topic<K, V>) {
        // A compacted topic refuses the null that an ignored key becomes.
        let output = Output {
            kept_partitions: 0,
            topic: topic.name.clone(),
            is_table: size_of::<K>() > 0,
        };
        self.changes.write(topic, output, |it| it.new.as_ref());
    }
}

impl<K: Data, V: Data> Table<K, V> {
    /// Keeps its values in a store, so that they can be [queried](Table::view), or shared by several joins with streams.
    pub fn materialize(&self, name: &str) -> Self {
        let changes = self.by_key(name).changes();
        let store = changes.add_store(name, "a table");
        let old_values = OldValues::default();
        let replaced = old_values.clone();
        let stored = changes.then(move |change, context, out| {
            let Some(key) = context.key(&change.key)? else {
                return Ok(());
            };
            let row: Option<Row<&V>> = change
                .value
                .as_ref()
                .map(|value| (value, change.timestamp.0));
            let (store, key) = (context.store(store), Key::of(&key));
            let old = replaced.read(store, &key)?;
            store.set(&key, row.as_ref())?;
            out.emit(change.map_value(|new| Change { old, new }), context)
        });
        Table::stored_in(View::of_rows(store), stored, old_values)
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

    pub(super) fn stored_in(
        view: View<K, V>,
        changes: Stream<K, Change<V>>,
        old_values: OldValues,
    ) -> Self {
        Table {
            changes,
            old_values: Some(old_values),
            view: Some(view),
        }
    }
}
