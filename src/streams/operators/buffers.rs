//! Operators that hold records in memory, at most until the next commit.

use std::hash::Hash;
use std::sync::Arc;

use indexmap::IndexMap;

use super::{Outlet, Record, Stream};
use crate::Result;
use crate::task::{BufferId, BufferPlan, Context, Headers};

/// With this much for all keys, or for one, a task flushes before its next input record.
const FLUSH_BYTES: usize = 8 << 20;
const FLUSH_VALUE_BYTES: usize = 128 << 10;
/// A larger value is passed on at once, so that it fits into a record.
const VALUE_BYTES_MAX: usize = 512 << 10;
const CHUNK_BYTES_MAX: usize = 32 << 10;
const ENTRY_BYTES: usize = 160;
const BATCH_RECORDS: usize = 256;

struct Totals<K, W> {
    by_key: IndexMap<K, Total<W>, foldhash::fast::RandomState>,
    bytes: usize,
}

impl<K, W> Default for Totals<K, W> {
    fn default() -> Self {
        Totals {
            by_key: IndexMap::default(),
            bytes: 0,
        }
    }
}

#[derive(Default)]
struct Total<W> {
    value: W,
    bytes: usize,
    timestamp: i64,
    headers: Headers,
}

impl<W: Clone> Total<W> {
    fn emit<K: Clone>(self, key: K, out: &Outlet<K, W>, context: &mut Context<'_>) -> Result {
        let record = Record::new(key, self.value, self.timestamp);
        context.with_headers(self.headers, |context| out.emit(record, context))
    }
}

fn bytes_of(headers: &Headers) -> usize {
    headers
        .iter()
        .map(|(name, it)| name.len() + it.as_ref().map_or(0, Vec::len))
        .sum()
}

type Batch<K, V> = Vec<(V, (K, i64, Headers))>;

impl<K: Clone + Send + 'static, V: Clone + Send + 'static> Stream<K, V> {
    /// Combines the values that a task gets for each key, usually during one commit. That saves work for later operators, and
    /// hides intermediate values. `add` returns an estimate of the total's size in bytes.
    ///
    /// A total has its latest timestamp and its last headers. Up to 384 KiB, the values from one input record stay together.
    pub fn combine<W>(
        &self,
        add: impl Fn(&mut W, V) -> usize + Send + Sync + 'static,
    ) -> Stream<K, W>
    where
        K: Eq + Hash,
        W: Clone + Default + Send + 'static,
    {
        let (results, out) = self.with_same_keys();
        let buffer = self.add_totals(out.clone());
        self.attach(move |record, context| {
            let headers = context.headers_in(buffer);

            let totals: &mut Totals<K, W> = context.buffer(buffer);
            let entry = totals.by_key.entry(record.key);
            let (index, total) = (entry.index(), entry.or_default());
            let bytes = ENTRY_BYTES + bytes_of(&headers) + add(&mut total.value, record.value);
            totals.bytes = totals.bytes + bytes - std::mem::replace(&mut total.bytes, bytes);
            (total.timestamp, total.headers) = (total.timestamp.max(record.timestamp.0), headers);
            let oversized =
                (bytes > VALUE_BYTES_MAX).then(|| totals.by_key.swap_remove_index(index));
            context.state.needs_flush |= totals.bytes > FLUSH_BYTES || bytes > FLUSH_VALUE_BYTES;
            oversized
                .flatten()
                .map_or(Ok(()), |(key, total)| total.emit(key, &out, context))
        });
        results
    }

    /// Like [`Stream::combine`], for a function that appends each value's bytes to a chunk. The values of a chunk have the same
    /// headers, and only a single value makes it larger than 32 KiB.
    pub fn in_chunks(
        &self,
        append: impl Fn(&mut Vec<u8>, V) + Send + Sync + 'static,
    ) -> Stream<K, Vec<u8>>
    where
        K: Eq + Hash,
    {
        let (results, out) = self.with_same_keys();
        let buffer = self.add_totals(out.clone());
        self.attach(move |record, context| {
            let headers = context.headers_in(buffer);
            let chunks: &mut Totals<K, Vec<u8>> = context.buffer(buffer);
            let entry = chunks.by_key.entry(record.key);
            let (index, chunk) = (entry.index(), entry.or_default());
            let (start, bytes_before) = (chunk.value.len(), chunk.bytes);
            append(&mut chunk.value, record.value);
            let fits = chunk.value.len() <= CHUNK_BYTES_MAX && chunk.headers == headers;
            let finished = (start > 0 && !fits).then(|| {
                let value = chunk.value.split_off(start);
                std::mem::replace(
                    chunk,
                    Total {
                        value,
                        ..Total::default()
                    },
                )
            });
            chunk.bytes = ENTRY_BYTES + bytes_of(&headers) + chunk.value.capacity();
            (chunk.timestamp, chunk.headers) = (chunk.timestamp.max(record.timestamp.0), headers);
            chunks.bytes = chunks.bytes + chunk.bytes - bytes_before;
            let finished = finished.map(|it| (chunks.by_key.keys()[index].clone(), it));
            context.state.needs_flush |= chunks.bytes > FLUSH_BYTES;
            finished.map_or(Ok(()), |(key, it)| it.emit(key, &out, context))
        });
        results
    }

    /// Like [`Stream::flat_map_values`], for a function that is faster with many values at once. It returns each result with
    /// the index of its input.
    pub fn flat_map_batches<W: Clone + 'static>(
        &self,
        map: impl Fn(Vec<V>) -> Result<Vec<(usize, W)>> + Send + Sync + 'static,
    ) -> Stream<K, W> {
        let (results, out) = self.with_same_keys();
        let flush = Arc::new(move |buffer, context: &mut Context<'_>| {
            let batch: &mut Batch<K, V> = context.buffer(buffer);
            if batch.is_empty() {
                return Ok(());
            }
            let (values, inputs): (_, Vec<_>) = batch.drain(..).unzip();
            map(values)?.into_iter().try_for_each(|(index, value)| {
                let (key, timestamp, headers) = inputs[index].clone();
                context.with_headers(headers, |context| {
                    out.emit(Record::new(key, value, timestamp), context)
                })
            })
        });
        let at_commit = flush.clone();
        let buffer = self.add_buffer(move |buffer, context| at_commit(buffer, context));
        self.attach(move |record, context| {
            let headers = context.headers_in(buffer);
            let batch: &mut Batch<K, V> = context.buffer(buffer);
            batch.push((record.value, (record.key, record.timestamp.0, headers)));
            match batch.len() {
                BATCH_RECORDS => flush(buffer, context),
                _ => Ok(()),
            }
        });
        results
    }

    /// Adds this record each time that the first partition's task starts. So an operator can have a result without any input.
    pub fn start_with(&self, key: K, value: V) -> Self
    where
        K: Sync,
        V: Sync,
    {
        let (results, out) = self.with_other_keys();
        let first = out.clone();
        self.add_buffer(move |buffer, context| {
            let has_started = std::mem::replace(context.buffer(buffer), true);
            if has_started || context.state.partition > 0 {
                return Ok(());
            }
            first.emit(Record::new(key.clone(), value.clone(), 0), context)
        });
        self.attach(move |record, context| out.emit(record, context));
        results
    }

    fn add_totals<W: Clone + Send + 'static>(&self, out: Outlet<K, W>) -> BufferId {
        self.add_buffer(move |buffer, context| {
            let totals: Totals<K, W> = std::mem::take(context.buffer(buffer));
            let mut totals = Vec::from_iter(totals.by_key);
            // So that none makes another one late.
            totals.sort_by_cached_key(|(_, total)| total.timestamp);
            totals
                .into_iter()
                .try_for_each(|(key, total)| total.emit(key, &out, context))
        })
    }

    fn add_buffer(
        &self,
        flush: impl Fn(BufferId, &mut Context<'_>) -> Result + Send + Sync + 'static,
    ) -> BufferId {
        self.topology.edit(|plan| {
            let id = plan.buffers.len();
            plan.buffers.push(BufferPlan {
                lineage: self.lineage.clone(),
                next_store: plan.stores.len(),
                flush: Box::new(move |context| flush(id, context)),
            });
            id
        })
    }
}
