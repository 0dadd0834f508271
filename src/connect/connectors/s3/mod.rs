//! The S3 sink: writes each record to exactly one file in a bucket.
//!
//! A task collects the records of each partition in a `Batch` of open files, at the paths that the `Layout` gives
//! them. When the batch is complete, the partition's `Journal` commits all of its files at once, and publishes them.

mod batch;
mod credentials;
mod format;
mod http;
mod journal;
mod keys;
mod layout;
mod projection;
mod store;
#[cfg(test)]
mod tests;
mod time;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::future::Future;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use klamm_connect::{
    ConfigError, Connector, Error, ErrorKind, Plugin, Positions, Record, Result, Sandbox, Schema,
    Settings, Sink, TaskContext, TopicPartition, async_trait,
};
use klamm_model::Collect;
use tokio::task::spawn_blocking;

use batch::{Batch, Entry, Rotation};
use format::Formats;
use journal::{Journal, Journals};
use layout::Layout;
use store::Store;
use time::Now;

/// Takes the configs of Confluent's S3 sink.
pub static SINK: Connector = Connector::sink::<S3Sink>(Plugin::new(
    "io.confluent.connect.s3.S3SinkConnector",
    keys::KEYS,
));

/// How many partitions are committed at a time, and how many files of each are uploaded at a time.
const CONCURRENCY: usize = 4;
/// A larger batch is compressed on another thread, since the task's own also sends its heartbeats.
const INLINE_BYTES_MAX: usize = 256 << 10;
/// The least time between two commits without files. Stores charge for each request.
const EMPTY_COMMIT_INTERVAL: Duration = Duration::from_secs(30);

struct S3Sink {
    context: TaskContext,
    options: Options,
    journals: Journals,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// The sum of the batches' sizes. It exceeds `options.buffer_bytes` by one record at most.
    buffered_bytes: usize,
}

/// What the config says about the files.
struct Options {
    layout: Layout,
    formats: Formats,
    rotation: Rotation,
    ignores_tombstones: bool,
    converted_versions: Option<Ordering>,
    buffer_bytes: usize,
}

impl Options {
    fn new(settings: &Settings) -> Result<Options, ConfigError> {
        Ok(Options {
            layout: Layout::new(settings)?,
            formats: Formats::new(settings)?,
            rotation: Rotation::new(settings)?,
            ignores_tombstones: settings.text("behavior.on.null.values") == "ignore",
            converted_versions: projection::converted_versions(settings),
            buffer_bytes: settings.integer("klamm.buffer.bytes"),
        })
    }
}

struct Partition {
    journal: Journal,
    batch: Batch,
    /// What `schema.compatibility` converts records to.
    schema: Option<Schema>,
    /// When the journal got its offset, if that was by a commit without files.
    empty_commit: Option<Instant>,
}

impl Partition {
    fn new(journal: Journal) -> Partition {
        Partition {
            journal,
            batch: Batch::default(),
            schema: None,
            empty_commit: None,
        }
    }

    async fn commit(&mut self) -> Result<()> {
        let batch = std::mem::take(&mut self.batch);
        let Some(offsets) = batch.offsets() else {
            return Ok(());
        };
        let files = match batch.bytes() <= INLINE_BYTES_MAX {
            true => batch.finish(),
            false => (spawn_blocking(|| batch.finish()).await).map_err(Error::fatal)?,
        };
        self.empty_commit = None;
        self.journal.commit(offsets.end, files?).await
    }

    /// Commits the batch if its time has come, and lowers the position to what is committed.
    async fn flush(&mut self, position: Option<&mut i64>, now: Instant) -> Result<()> {
        if self.batch.deadline().is_some_and(|at| at <= now) {
            self.commit().await?;
        }
        let Some(position) = position else {
            return Ok(());
        };
        let has_to_wait = (self.empty_commit).is_some_and(|at| now < at + EMPTY_COMMIT_INTERVAL);
        match (self.batch.offsets(), self.journal.position()) {
            (Some(open), _) => *position = open.start,
            (None, Some(stored)) if stored == *position || has_to_wait => *position = stored,
            // Otherwise a successor would look for the records that were filtered out or rejected.
            (None, _) => {
                self.empty_commit = Some(now);
                self.journal.commit(*position, Vec::new()).await?;
            }
        }
        Ok(())
    }
}

impl S3Sink {
    fn new(settings: &Settings, store: Store, context: TaskContext) -> Result<S3Sink> {
        Ok(S3Sink {
            options: Options::new(settings)?,
            journals: Journals::new(settings, store, &context.connector)?,
            context,
            partitions: BTreeMap::new(),
            buffered_bytes: 0,
        })
    }

    /// Adds a record to its partition's batch. After a data error the batch doesn't contain it.
    async fn add(&mut self, record: &mut Record, now: Now) -> Result<()> {
        let (origin, partition) = (record.origin.as_ref())
            .and_then(|origin| Some((origin, self.partitions.get_mut(&origin.partition)?)))
            .ok_or_else(|| Error::fatal("a record is from a partition that isn't open"))?;
        let options = &self.options;
        if let Some(converted) = options.converted_versions {
            projection::conform(&mut record.value, &mut partition.schema, converted);
        }
        let contents = options.formats.contents(record)?;
        let time = options.rotation.time_of(record, now)?;
        let entry = Entry {
            origin,
            directory: options.layout.directory(record, origin, time)?,
            contents,
            time,
        };
        if partition.batch.ends_before(&entry, &options.rotation, now) {
            self.buffered_bytes -= partition.batch.bytes();
            partition.commit().await?;
        }
        self.buffered_bytes += partition.batch.add(entry, options, now)?;
        if partition.batch.is_full(&options.rotation) {
            self.buffered_bytes -= partition.batch.bytes();
            partition.commit().await?;
        }
        Ok(())
    }

    /// Commits the largest batches until the rest fit the buffer.
    async fn make_room(&mut self) -> Result<()> {
        while self.buffered_bytes > self.options.buffer_bytes {
            let partitions = self.partitions.values_mut();
            let largest = partitions.max_by_key(|partition| partition.batch.bytes());
            let largest = largest.expect("the bytes belong to a partition");
            self.buffered_bytes -= largest.batch.bytes();
            largest.commit().await?;
        }
        Ok(())
    }

    fn recount(&mut self) {
        self.buffered_bytes = self.partitions.values().map(|it| it.batch.bytes()).sum();
        self.report();
    }

    fn report(&self) {
        let bytes = self.buffered_bytes as i64;
        self.context.gauge("buffered_bytes", bytes);
    }
}

#[async_trait]
impl Sink for S3Sink {
    async fn start(settings: &Settings, context: TaskContext) -> Result<S3Sink> {
        let sink = S3Sink::new(settings, Store::new(settings, &context.sandbox)?, context)?;
        sink.journals.check_store().await?;
        Ok(sink)
    }

    async fn open(&mut self, partitions: &[TopicPartition]) -> Result<Positions> {
        let opening = partitions.iter().map(|it| self.journals.open(it));
        let journals = concurrently(opening.collect()).await?;
        let mut positions = Positions::new();
        for (partition, journal) in partitions.iter().zip(journals) {
            positions.extend(journal.position().map(|at| (partition.clone(), at)));
            (self.partitions).insert(partition.clone(), Partition::new(journal));
        }
        self.recount();
        Ok(positions)
    }

    async fn put(&mut self, records: Vec<Record>) -> Result<()> {
        let now = Now::read();
        for mut record in records {
            if self.options.ignores_tombstones && record.value.value.is_null() {
                continue;
            }
            match self.add(&mut record, now).await {
                Err(error) if error.kind() == ErrorKind::Data => {
                    self.context.reject(&record, error).await?;
                }
                result => result?,
            }
            self.make_room().await?;
        }
        self.report();
        Ok(())
    }

    async fn flush(&mut self, positions: &mut Positions) -> Result<()> {
        let now = Instant::now();
        let mut positions = positions.iter_mut().collect_map();
        let partitions = self.partitions.iter_mut();
        let flushes = partitions.map(|(id, partition)| partition.flush(positions.remove(id), now));
        concurrently(flushes.collect()).await?;
        self.recount();
        Ok(())
    }

    fn flush_deadline(&self) -> Option<Instant> {
        let partitions = self.partitions.values();
        partitions.filter_map(|it| it.batch.deadline()).min()
    }

    async fn close(&mut self, partitions: &[TopicPartition]) -> Result<()> {
        let closed = partitions.iter().collect_set();
        self.partitions.retain(|id, _| !closed.contains(id));
        self.recount();
        Ok(())
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        let journals = Store::new(settings, sandbox)
            .and_then(|store| Journals::new(settings, store, "connector"));
        let errors = [journals.err(), Options::new(settings).err()];
        errors.into_iter().flatten().collect()
    }

    async fn forget_offsets(
        settings: &Settings,
        partitions: Option<&[TopicPartition]>,
        context: TaskContext,
    ) -> Result<()> {
        let store = Store::new(settings, &context.sandbox)?;
        let journals = Journals::new(settings, store, &context.connector)?;
        journals.forget(partitions, &context).await
    }
}

/// Runs [`CONCURRENCY`] jobs at a time until one fails, and returns their results in order.
async fn concurrently<T>(jobs: Vec<impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    stream::iter(jobs).buffered(CONCURRENCY).try_collect().await
}
