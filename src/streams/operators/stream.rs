//! [`Stream`], and its operators without state.

use std::fmt::Display;

use klamm_model::Timestamp;

use super::repartition::Placement;
use super::{Outlet, Record, Topology};
use crate::format::FormatError;
use crate::task::{Context, Destination, Lineage, Output, StoreId, StorePlan};
use crate::{Result, Topic};

/// Events with keys, values and timestamps. Any number of operators can read the same stream.
///
/// Operators with state work by key. If the keys have changed since the records were read, they first pass them through a
/// [repartition topic](Stream::repartition). They skip and [count](crate::Counters::without_key) records whose key is `None`.
#[derive(Clone)]
pub struct Stream<K, V> {
    pub(super) topology: Topology,
    pub(super) outlet: Outlet<K, V>,
    pub(super) lineage: Lineage,
    pub(super) placement: Placement<K>,
}

impl<K: Clone + 'static, V: Clone + 'static> Stream<K, V> {
    /// Keeps the records for which the condition holds.
    pub fn filter(&self, holds: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        self.branch(holds).0
    }

    /// Splits it into the records for which the condition holds, and the others.
    pub fn branch(&self, holds: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> (Self, Self) {
        let (others, to_others) = self.with_same_keys();
        let matching =
            self.then(
                move |record, context, out| match holds(&record.key, &record.value) {
                    true => out.emit(record, context),
                    false => to_others.emit(record, context),
                },
            );
        (matching, others)
    }

    /// The records of both streams.
    pub fn merge(&self, other: &Self) -> Self {
        let (mut merged, out) = self.connected_to(other).with_same_keys();
        if !self.placement.is(&other.placement) {
            merged.placement = Placement::Unknown;
        }
        for (input, out) in [(self, out.clone()), (other, out)] {
            input.attach(move |record, context| out.emit(record, context));
        }
        merged
    }

    /// Replaces each value.
    pub fn map_values<W: Clone + 'static>(
        &self,
        map: impl Fn(V) -> W + Send + Sync + 'static,
    ) -> Stream<K, W> {
        self.then(move |record, context, out| out.emit(record.map_value(&map), context))
    }

    /// Replaces each value. After an error, the input record counts as [malformed](crate::Config::dead_letters).
    pub fn try_map_values<W: Clone + 'static, E: Display>(
        &self,
        map: impl Fn(V) -> Result<W, E> + Send + Sync + 'static,
    ) -> Stream<K, W> {
        self.then(
            move |Record {
                      key,
                      value,
                      timestamp,
                  },
                  context,
                  out| match map(value) {
                Ok(value) => out.emit(
                    Record {
                        key,
                        value,
                        timestamp,
                    },
                    context,
                ),
                Err(error) => context.reject(error),
            },
        )
    }

    /// Replaces each value by any number of them, such as a `Vec` or an `Option`.
    pub fn flat_map_values<W, I>(
        &self,
        map: impl Fn(V) -> I + Send + Sync + 'static,
    ) -> Stream<K, W>
    where
        W: Clone + 'static,
        I: IntoIterator<Item = W>,
    {
        self.then(
            move |Record {
                      key,
                      value,
                      timestamp,
                  },
                  context,
                  out| {
                let mut values = map(value).into_iter();
                values.try_for_each(|value| {
                    out.emit(Record::new(key.clone(), value, timestamp.0), context)
                })
            },
        )
    }

    /// Replaces each key.
    pub fn key_by<L: Clone + 'static>(
        &self,
        key_of: impl Fn(&K, &V) -> L + Send + Sync + 'static,
    ) -> Stream<L, V> {
        self.map(move |key, value| (key_of(&key, &value), value))
    }

    /// Replaces each key and value.
    pub fn map<L: Clone + 'static, W: Clone + 'static>(
        &self,
        map: impl Fn(K, V) -> (L, W) + Send + Sync + 'static,
    ) -> Stream<L, W> {
        self.flat_map(move |key, value| Some(map(key, value)))
    }

    /// Replaces each record by any number of them.
    pub fn flat_map<L, W, I>(&self, map: impl Fn(K, V) -> I + Send + Sync + 'static) -> Stream<L, W>
    where
        L: Clone + 'static,
        W: Clone + 'static,
        I: IntoIterator<Item = (L, W)>,
    {
        let (mapped, out) = self.with_other_keys();
        self.attach(
            move |Record {
                      key,
                      value,
                      timestamp,
                  },
                  context| {
                let mut pairs = map(key, value).into_iter();
                pairs.try_for_each(|(key, value)| {
                    out.emit(
                        Record {
                            key,
                            value,
                            timestamp,
                        },
                        context,
                    )
                })
            },
        );
        mapped
    }

    /// Pairs each value with its record's event time.
    pub fn with_timestamps(&self) -> Stream<K, (V, Timestamp)> {
        self.then(|record, context, out| {
            let timestamp = record.timestamp;
            out.emit(record.map_value(|value| (value, timestamp)), context)
        })
    }

    /// Like [`Stream::flat_map`], for results with their own timestamps. These should be those of earlier input.
    pub fn flat_map_records<
        L: Clone + 'static,
        W: Clone + 'static,
        I: IntoIterator<Item = Record<L, W>>,
    >(
        &self,
        map: impl Fn(K, V) -> I + Send + Sync + 'static,
    ) -> Stream<L, W> {
        let (results, out) = self.with_other_keys();
        self.attach(move |Record { key, value, .. }, context| {
            map(key, value)
                .into_iter()
                .try_for_each(|it| out.emit(it, context))
        });
        results
    }

    /// Adds a header to each record.
    pub fn with_header(&self, name: &str, value: &[u8]) -> Self {
        let header = (name.to_owned(), Some(value.to_vec()));
        self.then(move |record, context, out| {
            let mut headers = context.headers();
            headers.push(header.clone());
            context.with_headers(headers, |context| out.emit(record, context))
        })
    }

    /// Shows each record to a function. That isn't part of the transaction, so it may see a record again after a failure.
    pub fn inspect(&self, look: impl Fn(&K, &V) + Send + Sync + 'static) -> Self {
        self.filter(move |key, value| {
            look(key, value);
            true
        })
    }

    /// Writes the records to a topic, which is created if it is missing. They have the headers of the input records.
    pub fn to(&self, topic: &Topic<K, V>) {
        self.to_same_partitions(topic, 0);
    }

    /// The same, but a record keeps the number of its partition if that is below `partitions`, and so keeps its order.
    pub fn to_same_partitions(&self, topic: &Topic<K, V>, partitions: i32) {
        self.write(
            topic,
            Output {
                topic: topic.name.clone(),
                is_table: false,
                kept_partitions: partitions,
            },
            |value| Some(value),
        );
    }

    pub(super) fn write<W: Clone + 'static>(
        &self,
        topic: &Topic<K, W>,
        output: Output,
        value_of: fn(&V) -> Option<&W>,
    ) {
        let kept_partitions = output.kept_partitions;
        let to = self.topology.edit(|plan| {
            plan.outputs.push(output);
            Destination::Output(plan.outputs.len() - 1)
        });
        let topic = topic.clone();
        self.attach(move |record, context| {
            let explain = |error: FormatError| {
                error.within(format_args!("can't encode a record for {}", topic.name))
            };
            let key = context
                .outbox
                .add_formatted(&*topic.key, Some(&record.key))
                .map_err(explain)?;
            let value = context
                .outbox
                .add_formatted(&*topic.value, value_of(&record.value))
                .map_err(explain)?;
            // A topic may refuse a timestamp in the future, which would stop the application for good.
            let timestamp = Some(record.timestamp.0).filter(|it| !context.is_in_future(*it));
            let partition = Some(context.state.partition).filter(|it| *it < kept_partitions);
            context.send(
                to,
                partition,
                [key, value],
                timestamp.unwrap_or(context.now),
            );
            Ok(())
        });
    }
}

/// What operators are built from.
impl<K: Clone + 'static, V: Clone + 'static> Stream<K, V> {
    pub(super) fn attach(
        &self,
        operator: impl Fn(Record<K, V>, &mut Context<'_>) -> Result + Send + Sync + 'static,
    ) {
        self.topology.edit(|_| self.outlet.add(Box::new(operator)));
    }

    /// Attaches an operator that keeps the keys, and returns its results.
    pub(super) fn then<W: Clone + 'static>(
        &self,
        operator: impl Fn(Record<K, V>, &mut Context<'_>, &Outlet<K, W>) -> Result
        + Send
        + Sync
        + 'static,
    ) -> Stream<K, W> {
        let (results, out) = self.with_same_keys();
        self.attach(move |record, context| operator(record, context, &out));
        results
    }

    /// A stream for the results of an operator, and where that emits them.
    pub(super) fn with_other_keys<L: Clone, W: Clone>(&self) -> (Stream<L, W>, Outlet<L, W>) {
        let outlet = Outlet::new();
        let results = Stream {
            topology: self.topology.clone(),
            outlet: outlet.clone(),
            lineage: self.lineage.clone(),
            placement: match self.placement {
                Placement::OneTask => Placement::OneTask,
                _ => Placement::Unknown,
            },
        };
        (results, outlet)
    }

    pub(super) fn with_same_keys<W: Clone>(&self) -> (Stream<K, W>, Outlet<K, W>) {
        let (mut results, outlet) = self.with_other_keys();
        results.placement = self.placement.clone();
        (results, outlet)
    }

    /// The same records, for an operator that also reads the other stream.
    pub(super) fn connected_to<W>(&self, other: &Stream<K, W>) -> Self {
        assert!(
            self.topology.is(&other.topology),
            "the streams belong to different topologies"
        );
        let lineage = self
            .topology
            .edit(|plan| plan.connect(&self.lineage, &other.lineage));
        Stream {
            lineage,
            ..self.clone()
        }
    }

    pub(super) fn add_store(&self, name: &str, kind: impl Display) -> StoreId {
        // With another placement, most keys would be looked for in the wrong partition.
        let placement = match self.placement {
            Placement::AsIn(..) => "in the partitions of an input topic",
            Placement::OneTask => "in one task",
            _ => "after a repartition",
        };
        self.topology.edit(|plan| {
            plan.stores.push(StorePlan {
                name: name.into(),
                kind: format!("{kind} {placement}"),
                lineage: self.lineage.clone(),
                expire: None,
                emits_on_expiry: false,
            });
            plan.stores.len() - 1
        })
    }

    pub(super) fn on_expiry(
        &self,
        store: StoreId,
        expire: impl Fn(&mut Context<'_>) -> Result + Send + Sync + 'static,
    ) {
        self.topology
            .edit(|plan| plan.stores[store].expire = Some(Box::new(expire)));
    }

    /// Declares that this stream gets records when entries of the store expire, with timestamps up to `age_max` before the
    /// entries' times.
    pub(super) fn waits_in(&mut self, store: StoreId, age_max: i64) {
        self.topology
            .edit(|plan| plan.stores[store].emits_on_expiry = true);
        self.lineage.waits_in.push((store, age_max));
    }
}
