//! Joins of two streams within a window.
//!
//! Each side keeps its recent records in a store, under their key, timestamp and a sequence number, with a second entry that makes
//! them expire. In an outer join, a third store has the records without a partner until their windows close.

use std::time::Duration;

use super::repartition::Placement;
use super::{Data, Outlet, Record, Stream};
use crate::Result;
use crate::config::millis;
use crate::state::Key;
use crate::state::codec::split_number;
use crate::task::{Context, StoreId, is_null};

/// How close in event time two records must be to join.
#[derive(Clone, Copy, Debug)]
pub struct JoinWindow {
    before: i64,
    after: i64,
    grace: i64,
}

impl JoinWindow {
    /// At most this far apart.
    pub fn within(distance: Duration) -> JoinWindow {
        JoinWindow::around(distance, distance)
    }

    /// The other stream's record may be this much `before` or `after` that of the stream whose method is called.
    pub fn around(before: Duration, after: Duration) -> JoinWindow {
        JoinWindow {
            before: millis(before),
            after: millis(after),
            grace: 0,
        }
    }

    /// Waits this much longer for records that are out of order. The default is 0.
    pub fn grace(self, grace: Duration) -> JoinWindow {
        JoinWindow {
            grace: millis(grace),
            ..self
        }
    }
}

/// Whose records or rows are part of the result even without a partner.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum JoinKind {
    Inner,
    Left,
    Outer,
}

impl JoinKind {
    /// For the left and the right side.
    pub fn keeps_unmatched(self) -> [bool; 2] {
        [self != JoinKind::Inner, self == JoinKind::Outer]
    }
}

pub(super) type Pair<V, W> = (Option<V>, Option<W>);

impl<K: Data, V: Data> Stream<K, V> {
    /// Pairs each record with each one of the other stream that has the same key and is within the window.
    ///
    /// If both streams have the keys of their topics, those must be partitioned alike: with the same number of partitions, format
    /// of keys and partitioner. Otherwise [repartition](Stream::repartition) `other`.
    pub fn join<W: Data>(
        &self,
        name: &str,
        other: &Stream<K, W>,
        window: JoinWindow,
    ) -> Stream<K, (V, W)> {
        let pairs = self.pairs(name, other, window, JoinKind::Inner);
        pairs.flat_map_values(|(left, right)| left.zip(right))
    }

    /// Like [`Stream::join`]. A record of this stream without a partner follows when its window and the grace have passed.
    ///
    /// As in Kafka Streams, one that arrives after the end of its own window doesn't wait for the grace.
    pub fn left_join<W: Data>(
        &self,
        name: &str,
        other: &Stream<K, W>,
        window: JoinWindow,
    ) -> Stream<K, (V, Option<W>)> {
        let pairs = self.pairs(name, other, window, JoinKind::Left);
        pairs.flat_map_values(|(left, right)| Some((left?, right)))
    }

    /// Like [`Stream::left_join`], for the records of both streams.
    pub fn outer_join<W: Data>(
        &self,
        name: &str,
        other: &Stream<K, W>,
        window: JoinWindow,
    ) -> Stream<K, (Option<V>, Option<W>)> {
        self.pairs(name, other, window, JoinKind::Outer)
    }

    fn pairs<W: Data>(
        &self,
        name: &str,
        other: &Stream<K, W>,
        window: JoinWindow,
        kind: JoinKind,
    ) -> Stream<K, Pair<V, W>> {
        let JoinWindow {
            before,
            after,
            grace,
        } = window;
        let names = [format!("{name}-left"), format!("{name}-right")];
        let placement = Placement::for_join(&self.placement, &other.placement);
        let right = other.placed_for_join(&names[1], &placement);
        let left = self
            .placed_for_join(&names[0], &placement)
            .connected_to(&right);
        let sides = [(0, after), (1, before)].map(|(index, reach)| {
            let store = left.add_store(&names[index], "a side of a join");
            // That of Kafka Streams, unless it would drop a record in the last millisecond of its window.
            let retention = (before + after).max(reach + 1) + grace;
            let side = Side {
                tag: 1 - index as u8,
                store,
                reach,
                retention,
                keeps_unmatched: kind.keeps_unmatched()[index],
            };
            left.on_expiry(store, move |context| side.forget_expired(context));
            side
        });
        let (mut pairs, out) = left.with_same_keys();
        let waiting = (kind != JoinKind::Inner).then(|| {
            let kind = format!(
                "records that wait for a partner from {before} ms before to {after} ms after"
            );
            let (store, out) = (
                left.add_store(&format!("{name}-unmatched"), kind),
                out.clone(),
            );
            left.on_expiry(store, move |context| {
                emit_unmatched(store, grace, &out, context)
            });
            pairs.waits_in(store, before.max(after));
            store
        });
        let [own, other] = sides;
        let half = Half {
            own,
            other,
            waiting,
            out: out.clone(),
            pair: |own, other| (Some(own), other),
        };
        left.attach(move |record, context| half.process(record, context));
        let [other, own] = sides;
        let half = Half {
            own,
            other,
            waiting,
            out,
            pair: |own, other| (other, Some(own)),
        };
        right.attach(move |record, context| half.process(record, context));
        pairs
    }
}

#[derive(Clone, Copy)]
struct Side {
    /// 1 on the left and 0 on the right, which gives unmatched records the order of Kafka Streams.
    tag: u8,
    store: StoreId,
    /// How much later than one of its records a partner may be.
    reach: i64,
    retention: i64,
    keeps_unmatched: bool,
}

impl Side {
    fn forget_expired(self, context: &mut Context<'_>) -> Result {
        while let Some((due, _)) = context.take_expired(self.store, self.retention)? {
            context
                .store(self.store)
                .remove(&Key::from_bytes(due.split_time().1))?;
        }
        Ok(())
    }

    /// Where the record with this entry waits for a partner.
    fn waiting_key(self, entry: &Key, timestamp: i64) -> Key {
        Key::due(timestamp + self.reach)
            .bytes(&[self.tag])
            .bytes(entry)
    }
}

/// Handles the records of one side.
struct Half<K, Own, Other, P> {
    own: Side,
    other: Side,
    waiting: Option<StoreId>,
    out: Outlet<K, P>,
    pair: fn(Own, Option<Other>) -> P,
}

impl<K: Data, Own: Data, Other: Data, P: Clone> Half<K, Own, Other, P> {
    fn process(&self, record: Record<K, Own>, context: &mut Context<'_>) -> Result {
        let (own, other, timestamp) = (self.own, self.other, record.timestamp.0);
        let time = self
            .waiting
            .map(|store| context.observe(store, timestamp, 0))
            .transpose()?;
        let key = match own.keeps_unmatched {
            true => context.encode_key(&record.key)?,
            false => context.key(&record.key)?,
        };
        let Some(key) = key else { return Ok(()) };
        if is_null::<K>(&key) {
            return self.emit_alone(record, context);
        }

        let is_kept = timestamp > context.observe(own.store, timestamp, own.retention)?;
        let store = context.store(own.store);
        store.header.sequence += 1;
        let entry = Key::of(&key)
            .number(timestamp)
            .number(store.header.sequence);
        if is_kept {
            store.put(&entry, &record.value)?;
            store.put(&Key::due(timestamp).bytes(&entry), &())?;
        }

        let (earliest, latest) = ((timestamp - other.reach).max(0), timestamp + own.reach);
        let forgotten_until = context
            .store(other.store)
            .header
            .closed_until(other.retention);
        if !is_kept || earliest <= forgotten_until {
            context.report_late(if is_kept { other.store } else { own.store }, timestamp);
        }
        let has_partners = self.emit_pairs(
            &record,
            &key,
            [earliest.max(forgotten_until + 1), latest],
            context,
        )?;
        match self
            .waiting
            .zip(time)
            .filter(|_| own.keeps_unmatched && !has_partners)
        {
            Some((_, time)) if latest < time => self.emit_alone(record, context),
            Some((store, _)) => context.store(store).put(
                &own.waiting_key(&entry, timestamp),
                &(record.key, record.value, timestamp),
            ),
            None => Ok(()),
        }
    }

    /// Returns whether there are any partners in this period.
    fn emit_pairs(
        &self,
        record: &Record<K, Own>,
        key: &[u8],
        [from, until]: [i64; 2],
        context: &mut Context<'_>,
    ) -> Result<bool> {
        let [from, to] = [from, until + 1].map(|time| Key::of(key).number(time));
        let partners: Vec<_> = context
            .store(self.other.store)
            .cache
            .range(&from, &to)
            .collect::<Result<_>>()?;
        for (entry, value) in &partners {
            let (timestamp, _) = split_number(&entry.body()[key.len()..]);
            if let Some(store) = self.waiting.filter(|_| self.other.keeps_unmatched) {
                context
                    .store(store)
                    .remove(&self.other.waiting_key(entry, timestamp))?;
            }
            let pair = (self.pair)(
                record.value.clone(),
                Some(context.store(self.other.store).decode(value)?),
            );
            self.out.emit(
                Record::new(record.key.clone(), pair, timestamp.max(record.timestamp.0)),
                context,
            )?;
        }
        Ok(!partners.is_empty())
    }

    fn emit_alone(&self, record: Record<K, Own>, context: &mut Context<'_>) -> Result {
        self.out
            .emit(record.map_value(|value| (self.pair)(value, None)), context)
    }
}

fn emit_unmatched<K: Data, V: Data, W: Data>(
    store: StoreId,
    grace: i64,
    out: &Outlet<K, Pair<V, W>>,
    context: &mut Context<'_>,
) -> Result {
    while let Some((due, bytes)) = context.take_expired(store, grace + 1)? {
        let store = context.store(store);
        let record = match due.split_time().1 {
            [1, ..] => store
                .decode(&bytes)
                .map(|(key, left, at)| Record::new(key, (Some(left), None), at)),
            _ => store
                .decode(&bytes)
                .map(|(key, right, at)| Record::new(key, (None, Some(right)), at)),
        };
        out.emit(record?, context)?;
    }
    Ok(())
}
