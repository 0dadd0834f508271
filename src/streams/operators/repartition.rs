//! Brings the records of each key to one task.

use std::sync::Arc;

use klamm_client::partition_of_key;
use klamm_record::RecordView;

use super::{Data, Record, Stream, Table};
use crate::format::{Format, FormatError};
use crate::task::{Context, Destination, SourceId, is_null};
use crate::{Result, Topic};

/// How the key of a stream's record determines its partition.
#[derive(Clone)]
pub(super) enum Placement<K> {
    Unknown,
    /// The records of a key are in one partition, but it isn't known in which.
    Together,
    /// By the hash of its bytes in stores.
    Internal,
    /// All keys are in the first partition.
    OneTask,
    /// By the hash of its bytes in this input topic.
    AsIn(SourceId, Arc<dyn Format<K>>),
}

impl<K: Clone + 'static> Placement<K> {
    pub fn is(&self, other: &Placement<K>) -> bool {
        match (self, other) {
            (Placement::Internal, Placement::Internal)
            | (Placement::OneTask, Placement::OneTask) => true,
            (Placement::AsIn(one, _), Placement::AsIn(other, _)) => one == other,
            _ => false,
        }
    }

    /// Where both sides of a join go. The right one stays if it can, since it is usually a table.
    pub fn for_join(left: &Placement<K>, right: &Placement<K>) -> Placement<K> {
        let is_known = |it: &&Self| !matches!(it, Placement::Unknown | Placement::Together);
        [right, left]
            .into_iter()
            .find(is_known)
            .map_or(Placement::Internal, Placement::clone)
    }

    fn partition(
        &self,
        key: &K,
        stored: &[u8],
        partitions: i32,
        context: &mut Context<'_>,
    ) -> Result<i32> {
        match self {
            Placement::OneTask => Ok(0),
            _ if is_null::<K>(stored) => Ok(context.state.partition % partitions),
            Placement::AsIn(_, format) => {
                let bytes = context.outbox.add_formatted(&**format, Some(key))?;
                Ok(partition_of_key(
                    context.outbox.slice(&bytes).unwrap_or_default(),
                    partitions,
                ))
            }
            Placement::Internal | Placement::Together | Placement::Unknown => {
                Ok(partition_of_key(stored, partitions))
            }
        }
    }
}

impl<K: Clone + 'static, V: Clone + 'static> Stream<K, V> {
    pub(super) fn placed_by_producers<W>(mut self, topic: &Topic<K, W>) -> Self {
        // An ignored key is the same in all partitions.
        if size_of::<K>() > 0 {
            self.placement = Placement::AsIn(self.lineage.sources[0], topic.key.clone());
        }
        self
    }

    /// Whether it can be joined where it is. If that relies on a topic's producers, the plan notes it.
    fn joins_in_place(&self, target: &Placement<K>) -> bool {
        match (&self.placement, target) {
            (Placement::AsIn(source, _), Placement::AsIn(..)) => {
                self.topology
                    .edit(|plan| plan.sources[*source].is_joined = true);
                true
            }
            (placement, _) => placement.is(target),
        }
    }
}

impl<K: Data, V: Data> Stream<K, V> {
    /// Passes the records through an internal topic, so that those of a key meet in one task.
    ///
    /// Operators do that themselves after a change of the keys. Call it so that several of them share one topic, if an input
    /// topic has a key in several partitions, or to join topics that are partitioned differently.
    pub fn repartition(&self, name: &str) -> Self {
        self.moved(name, Placement::Internal)
    }

    /// Brings all records to one task. Later operators need no repartition, even for other keys, so all effects of a record are
    /// committed together. But instances can't share their work.
    pub fn in_one_task(&self, name: &str) -> Self {
        self.moved(name, Placement::OneTask)
    }

    /// Like [`Stream::flat_map`], for a function that never makes the same key from two different ones. The records are
    /// repartitioned before it if they need to be, and its results stay in their task. Their timestamps should be those of earlier input.
    pub fn split_keys<L: Data, W: Clone + 'static, I: IntoIterator<Item = Record<L, W>>>(
        &self,
        name: &str,
        split: impl Fn(K, V) -> I + Send + Sync + 'static,
    ) -> Stream<L, W> {
        let mut results = self.by_key(name).flat_map_records(split);
        if let Placement::Unknown = results.placement {
            results.placement = Placement::Together;
        }
        results
    }

    pub(super) fn by_key(&self, name: &str) -> Self {
        match self.placement {
            Placement::Unknown => self.repartition(name),
            _ => self.clone(),
        }
    }

    pub(super) fn placed_for_join(&self, name: &str, target: &Placement<K>) -> Self {
        match self.joins_in_place(target) {
            true => self.clone(),
            false => self.moved(name, target.clone()),
        }
    }

    fn moved(&self, name: &str, placement: Placement<K>) -> Self {
        let mut moved = self
            .topology
            .source(name, Some(self.lineage.clone()), |raw, _| {
                decode(raw).map(Some)
            });
        moved.placement = placement.clone();
        let source = moved.lineage.sources[0];
        self.attach(move |record, context| {
            let Some(key) = context.encode_key(&record.key)? else {
                return Ok(());
            };
            let partition = placement.partition(
                &record.key,
                &key,
                context.layout.partitions[source],
                context,
            )?;
            let parts = [
                context.outbox.add_bytes(&key),
                context.outbox.add_encoded(&record.value)?,
            ];
            context.send(
                Destination::Repartition(source),
                Some(partition),
                parts.map(Some),
                record.timestamp.0,
            );
            Ok(())
        });
        moved
    }
}

fn decode<K: Data, V: Data>(raw: &RecordView<'_>) -> Result<Record<K, V>, FormatError> {
    let explain =
        |error| FormatError::Malformed(format!("it has another type than the topology's: {error}"));
    Ok(Record {
        key: rmp_serde::from_slice(raw.key.unwrap_or_default()).map_err(explain)?,
        value: rmp_serde::from_slice(raw.value.unwrap_or_default()).map_err(explain)?,
        timestamp: raw.timestamp,
    })
}

impl<K: Data, V: Data> Table<K, V> {
    /// Like [`Stream::repartition`].
    pub fn repartition(&self, name: &str) -> Self {
        self.moved(name, Placement::Internal)
    }

    pub(super) fn by_key(&self, name: &str) -> Self {
        match self.changes.placement {
            Placement::Unknown => self.repartition(name),
            _ => self.clone(),
        }
    }

    pub(super) fn placed_for_join(&self, name: &str, target: &Placement<K>) -> Self {
        match self.changes.joins_in_place(target) {
            true => self.clone(),
            false => self.moved(name, target.clone()),
        }
    }

    fn moved(&self, name: &str, placement: Placement<K>) -> Self {
        // In an array, a value that is encoded as nil differs from a deletion.
        let moved = self
            .map_values(|value| [value])
            .changes()
            .moved(name, placement);
        moved
            .topology
            .edit(|plan| plan.sources[moved.lineage.sources[0]].is_table = true);
        Table::of(moved).map_values(|[value]| value)
    }
}
