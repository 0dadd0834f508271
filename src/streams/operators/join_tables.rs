//! Joins of a stream or a table with a table.

use super::change::{Change, OldValues};
use super::join_streams::{JoinKind, Pair};
use super::repartition::Placement;
use super::table::Row;
use super::{Data, Outlet, Record, Stream, Table};
use crate::state::Key;
use crate::task::StoreId;

impl<K: Data, V: Data> Stream<K, V> {
    /// Pairs each record with the value that its key has in the table, and drops those without one. Changes of the table give no results.
    ///
    /// The topics must be partitioned as for [`Stream::join`].
    pub fn join_table<W: Data>(&self, name: &str, table: &Table<K, W>) -> Stream<K, (V, W)> {
        let (stream, store) = self.beside(name, table);
        stream.then(move |record, context, out| {
            let Some(key) = context.key(&record.key)? else {
                return Ok(());
            };
            match context.store(store).get::<Row<W>>(&Key::of(&key))? {
                Some((found, _)) => out.emit(record.map_value(|value| (value, found)), context),
                None => Ok(()),
            }
        })
    }

    /// Like [`Stream::join_table`], but keeps the records whose key isn't in the table, or is `None`.
    pub fn left_join_table<W: Data>(
        &self,
        name: &str,
        table: &Table<K, W>,
    ) -> Stream<K, (V, Option<W>)> {
        let (stream, store) = self.beside(name, table);
        stream.then(move |record, context, out| {
            let Some(key) = context.encode_key(&record.key)? else {
                return Ok(());
            };
            let (found, _) = context.store(store).get::<Row<W>>(&Key::of(&key))?.unzip();
            out.emit(record.map_value(|value| (value, found)), context)
        })
    }

    /// Brings the records to the tasks that have their keys' rows, and returns the store of those.
    fn beside<W: Data>(&self, name: &str, table: &Table<K, W>) -> (Self, StoreId) {
        let placement = Placement::for_join(&self.placement, &table.changes.placement);
        let stream = self.placed_for_join(&format!("{name}-left"), &placement);
        let table = table.placed_for_join(&format!("{name}-right"), &placement);
        // The results keep the stream's lineage, since their time doesn't depend on the table's.
        stream.connected_to(&table.changes);
        let view = table
            .view
            .clone()
            .unwrap_or_else(|| table.materialize(name).view());
        (stream, view.store)
    }
}

impl<K: Data, V: Data> Table<K, V> {
    /// The keys that are in both tables, with both values. A change of either changes the result.
    ///
    /// The topics must be partitioned as for [`Stream::join`].
    pub fn join<W: Data>(&self, name: &str, other: &Table<K, W>) -> Table<K, (V, W)> {
        let pairs = self.pairs(name, other, JoinKind::Inner);
        pairs.filter_map(|(left, right)| left.zip(right))
    }

    /// Like [`Table::join`], with all keys of this table.
    pub fn left_join<W: Data>(&self, name: &str, other: &Table<K, W>) -> Table<K, (V, Option<W>)> {
        let pairs = self.pairs(name, other, JoinKind::Left);
        pairs.filter_map(|(left, right)| Some((left?, right)))
    }

    /// Like [`Table::join`], with all keys of either table.
    pub fn outer_join<W: Data>(
        &self,
        name: &str,
        other: &Table<K, W>,
    ) -> Table<K, (Option<V>, Option<W>)> {
        let pairs = self.pairs(name, other, JoinKind::Outer);
        pairs.filter_map(|pair| Some(pair).filter(|it| !matches!(it, (None, None))))
    }

    fn pairs<W: Data>(
        &self,
        name: &str,
        other: &Table<K, W>,
        kind: JoinKind,
    ) -> Table<K, Pair<V, W>> {
        let names = [format!("{name}-left"), format!("{name}-right")];
        let placement = Placement::for_join(&self.changes.placement, &other.changes.placement);
        let right = other.placed_for_join(&names[1], &placement).changes();
        let left = self
            .placed_for_join(&names[0], &placement)
            .changes()
            .connected_to(&right);
        let sides = [0, 1].map(|index| Side {
            store: left.add_store(&names[index], "a table"),
            keeps_unmatched: kind.keeps_unmatched()[index],
        });
        let ((changes, out), old) = (left.with_same_keys(), OldValues::default());
        sides[0].attach(&left, sides[1], old.clone(), out.clone(), |own, other| {
            (own, other)
        });
        sides[1].attach(&right, sides[0], old.clone(), out, |own, other| {
            (other, own)
        });
        Table {
            changes,
            old_values: Some(old),
            view: None,
        }
    }
}

#[derive(Clone, Copy)]
struct Side {
    store: StoreId,
    keeps_unmatched: bool,
}

impl Side {
    fn attach<K: Data, Own: Data, Other: Data, P: Clone + 'static>(
        self,
        changes: &Stream<K, Option<Own>>,
        other: Side,
        old_values: OldValues,
        out: Outlet<K, Change<P>>,
        pair: fn(Option<Own>, Option<Other>) -> P,
    ) {
        changes.attach(move |change, context| {
            let Some(key) = context.key(&change.key)? else {
                return Ok(());
            };
            let (key, timestamp) = (Key::of(&key), change.timestamp.0);
            let old = old_values.read(context.store(self.store), &key)?;
            let has_changed = match &change.value {
                Some(value) => context
                    .store(self.store)
                    .put(&key, &(value, timestamp))
                    .map(|()| true)?,
                None => context.store(self.store).remove(&key)?.is_some(),
            };
            let (partner, since) = context.store(other.store).get::<Row<Other>>(&key)?.unzip();
            if partner.is_some() || (self.keeps_unmatched && has_changed) {
                let timestamp = timestamp.max(since.unwrap_or(0));
                let pairs = Change {
                    old: old_values
                        .are_requested()
                        .then(|| pair(old, partner.clone())),
                    new: Some(pair(change.value, partner)),
                };
                out.emit(Record::new(change.key, pairs, timestamp), context)?;
            }
            Ok(())
        });
    }
}
