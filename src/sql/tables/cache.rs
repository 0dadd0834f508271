//! [`TableCache`]: keeps the continuous tables that a server's users query in memory.
//!
//! Each statement brings its tables up to date through its user's own connection, so the cache needs no rights.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::Result;
use datafusion::execution::memory_pool::{
    GreedyMemoryPool, MemoryConsumer, MemoryPool, MemoryReservation,
};
use futures_util::TryFutureExt;
use klamm_client::replay::{Replay, Until};
use klamm_client::{ConsumerConfig, Isolation, StartAt, TopicMetadata};
use klamm_command::ends::offsets_at;
use klamm_model::{Offset, Operation, TopicId, lock};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use klamm_sql_read::{Sample, Schemas, Source};

use super::indexed::{Condition, IndexedTable, StoredRecord};
use super::{Cluster, Reader, Slice};

/// A table is dropped if nobody has read it for this long. One that didn't fit is then tried again.
const UNUSED_MAX: Duration = Duration::from_secs(600);
/// Tombstones are trusted to last this long, as in any read of a compacted topic.
const TOMBSTONE_AGE_MIN: Duration = Duration::from_secs(1);
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Keeps the continuous tables that a server's users query in memory.
pub struct TableCache {
    memory: Arc<dyn MemoryPool>,
    tables: Mutex<HashMap<TopicId, CachedTable>>,
}

/// One table of a [`TableCache`]. Clones share its rows.
#[derive(Clone)]
pub struct CachedTable(Arc<tokio::sync::Mutex<State>>);

struct State {
    /// `None` if it can't be cached.
    contents: Option<Contents>,
    memory: MemoryReservation,
    refreshed: Instant,
}

#[derive(Default)]
struct Contents {
    rows: IndexedTable,
    /// What has been read of each partition.
    read: Vec<Slice>,
    /// Its columns, and how many schemas the rows had when those were found.
    sampled: Option<(Source, usize)>,
}

/// A table that is up to date.
pub struct Current {
    pub table: CachedTable,
    pub source: Source,
    pub slices: Vec<Slice>,
}

impl TableCache {
    /// A cache whose tables together take at most this much memory.
    pub fn new(bytes: usize) -> TableCache {
        TableCache {
            memory: Arc::new(GreedyMemoryPool::new(bytes)),
            tables: Mutex::default(),
        }
    }

    /// Returns whether it is new. The next refresh loads it.
    pub(super) fn add(&self, topic: &TopicMetadata) -> bool {
        let mut tables = lock(&self.tables);
        let is_new = !tables.contains_key(&topic.id);
        tables.entry(topic.id).or_insert_with(|| {
            let memory = MemoryConsumer::new(&*topic.name).register(&self.memory);
            CachedTable(Arc::new(
                State {
                    contents: Some(Contents::default()),
                    memory,
                    refreshed: Instant::now(),
                }
                .into(),
            ))
        });
        is_new
    }

    /// Drops the tables that nobody has read for ten minutes.
    pub fn drop_unused(&self) {
        lock(&self.tables).retain(|_, it| {
            !it.0
                .try_lock()
                .is_ok_and(|it| it.refreshed.elapsed() > UNUSED_MAX)
        });
    }

    /// `None` if the topic must be scanned. That is also how the broker gets to refuse a user.
    pub(super) async fn refresh(
        &self,
        cluster: &Cluster,
        topic: &TopicMetadata,
        sample_size: i64,
    ) -> Result<Option<Current>> {
        let Some(table) = lock(&self.tables).get(&topic.id).cloned() else {
            return Ok(None);
        };
        let asked = Instant::now();
        let (denial, slices) = tokio::try_join!(
            cluster.find_denial(Operation::Read, &topic.name),
            stable_offsets(cluster, topic)
        )?;
        if denial.is_some() {
            return Ok(None);
        }
        let mut state = table.0.clone().lock_owned().await;
        // Another statement may have read further meanwhile.
        if state.refreshed < asked
            || state
                .contents
                .as_ref()
                .is_some_and(|it| it.is_behind(&slices))
        {
            state.catch_up(cluster, &topic.name, &slices, asked).await?;
        }
        let Some(contents) = &mut state.contents else {
            return Ok(None);
        };
        let schemas = contents.rows.schemas();
        let source = match &contents.sampled {
            Some((source, known)) if *known == schemas => source.clone(),
            _ => {
                let source = cluster
                    .sample(topic, Sample::default(), &slices, sample_size)
                    .await?;
                contents.sampled = Some((source.clone(), schemas));
                source
            }
        };
        Ok(Some(Current {
            table,
            source,
            slices,
        }))
    }
}

impl CachedTable {
    /// At least the rows that meet the conditions. `None` if the topic must be scanned after all.
    pub(super) async fn find(
        &self,
        conditions: &[Condition],
        schemas: &Schemas,
    ) -> Option<Vec<StoredRecord>> {
        let mut state = self.0.lock().await;
        // A table that is being loaded again has no columns yet.
        let Contents { rows, sampled, .. } = state.contents.as_mut()?;
        let topic = sampled.as_ref()?.0.topic.clone();
        for condition in conditions {
            if !rows.has_index(condition) {
                tokio::task::block_in_place(|| rows.add_index(condition, schemas));
            }
        }
        let found = rows.find(conditions);
        state.check_memory(&topic);
        Some(found)
    }
}

impl Contents {
    fn is_behind(&self, slices: &[Slice]) -> bool {
        self.read.len() < slices.len()
            || self
                .read
                .iter()
                .zip(slices)
                .any(|(read, all)| read.offsets.end < all.offsets.end)
    }
}

impl State {
    /// It can be cancelled, and continues with the next call.
    async fn catch_up(
        &mut self,
        cluster: &Cluster,
        topic: &str,
        slices: &[Slice],
        asked: Instant,
    ) -> Result<()> {
        if self
            .has_missed_changes(cluster, topic, slices, asked)
            .await?
        {
            self.contents = Some(Contents::default());
        }
        let mut reader = Reader::new(&cluster.client, topic);
        for (index, Slice { partition, offsets }) in slices.iter().cloned().enumerate() {
            let Some(Contents { read, .. }) = &mut self.contents else {
                return Ok(());
            };
            if read.len() == index {
                read.push(Slice {
                    partition,
                    offsets: offsets.start..offsets.start,
                });
            }
            read[index].offsets.start = offsets.start;
            reader
                .start(
                    Slice {
                        partition,
                        offsets: read[index].offsets.end..offsets.end,
                    },
                    Until::CaughtUp,
                )
                .await?;
            while let (Some(chunk), Some(contents)) = (reader.next().await?, &mut self.contents) {
                contents.read[index].offsets.end = chunk.slice.offsets.end;
                if !chunk
                    .records()
                    .all(|it| contents.rows.apply(&it, partition))
                {
                    self.give_up(topic, "a record has no key");
                }
                self.check_memory(topic);
            }
        }
        self.refreshed = Instant::now();
        Ok(())
    }

    /// Whether the log has lost records that are cached, or unread ones that may have been tombstones.
    async fn has_missed_changes(
        &self,
        cluster: &Cluster,
        topic: &str,
        slices: &[Slice],
        asked: Instant,
    ) -> Result<bool> {
        let Some(Contents { rows, read, .. }) = &self.contents else {
            return Ok(false);
        };
        for (read, all) in read.iter().zip(slices) {
            let (partition, start, unread) = (
                all.partition,
                all.offsets.start,
                read.offsets.end..all.offsets.end,
            );
            let is_truncated = unread.end < unread.start && self.refreshed < asked;
            let is_trimmed = start > read.offsets.start
                && (start > unread.start || rows.has_rows_before(partition, start));
            if is_truncated || is_trimmed {
                return Ok(true);
            }
            if self.refreshed.elapsed() > TOMBSTONE_AGE_MIN
                && !unread.is_empty()
                && is_compacted(
                    cluster,
                    topic,
                    Slice {
                        partition,
                        offsets: unread,
                    },
                )
                .await?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn check_memory(&mut self, topic: &str) {
        if self
            .contents
            .as_ref()
            .is_some_and(|it| self.memory.try_resize(it.rows.size()).is_err())
        {
            self.give_up(topic, "--table-memory is used up");
        }
    }

    fn give_up(&mut self, topic: &str, reason: &str) {
        log::warn!("queries of {topic} will scan its topic, since {reason}");
        (self.contents, self.refreshed) = (None, Instant::now());
        self.memory.free();
    }
}

/// Unlike a snapshot, it doesn't wait for open transactions: a busy table always has one.
async fn stable_offsets(cluster: &Cluster, topic: &TopicMetadata) -> Result<Vec<Slice>> {
    let admin = cluster
        .client
        .admin()
        .with_isolation(Isolation::ReadCommitted);
    let partitions = Vec::from_iter(0..topic.partitions.len() as i32);
    let at = |time| offsets_at(&admin, &topic.name, &partitions, time).err_into::<anyhow::Error>();
    let (starts, ends) = tokio::try_join!(at(EARLIEST_TIMESTAMP), at(LATEST_TIMESTAMP))?;
    Ok(starts
        .into_iter()
        .map(|(partition, start)| Slice {
            partition,
            offsets: start.0..ends[&partition].0,
        })
        .collect())
}

/// Whether an offset has neither a record nor a transaction's marker.
async fn is_compacted(
    cluster: &Cluster,
    topic: &str,
    Slice { partition, offsets }: Slice,
) -> Result<bool> {
    let mut replay = Replay::new(
        cluster
            .client
            .consumer_with_markers(ConsumerConfig::default()),
        topic,
    );
    replay
        .start(
            partition,
            StartAt::Offset(Offset(offsets.start)),
            Until::Offset(Offset(offsets.end)),
        )
        .await?;
    let mut expected = offsets.start;
    while replay.reached_end().is_none() && expected == replay.position().0 {
        expected += replay.poll(POLL_TIMEOUT).await?.records_len() as i64;
    }
    Ok(expected != replay.position().0)
}
