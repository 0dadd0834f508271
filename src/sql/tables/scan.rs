//! [`TopicTable`], and the scans of it.

use std::fmt::{self, Debug};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{bail, Result};
use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::stream::RecordBatchReceiverStream;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::ExecutionPlan;
use indexmap::IndexMap;
use indicatif::ProgressBar;
use klamm_model::Timestamp;
use klamm_record::RecordView;
use klamm_streams::format::FormatError;
use tokio::sync::mpsc::Sender;

use super::snapshot::offsets_at;
use super::{Bounds, Cluster, Reader, Slice, Snapshots, Versions};
use crate::data::{batch_of, Row, Value};
use crate::read::{Decoder, Source};

/// A scan of fewer offsets has a single reader, so its rows come in order.
const OFFSETS_PER_READER_MIN: i64 = 100_000;
/// What a key of `latest` takes besides its bytes and its row.
const KEY_OVERHEAD_BYTES: usize = 160;
const BATCH_BYTES: usize = 1 << 20;

/// What the scans of one statement share.
pub struct Scans {
    pub cluster: Cluster,
    pub snapshots: Snapshots,
    /// Counts offsets.
    pub progress: ProgressBar,
    /// `None` if a malformed record ends the query.
    pub skipped: Option<AtomicU64>,
    /// What they will read, for `EXPLAIN`.
    pub planned: Mutex<Vec<String>>,
}

pub struct TopicTable {
    pub source: Source,
    /// `None` in a continuous query, which only plans with it.
    pub scans: Option<Arc<Scans>>,
}

#[async_trait]
impl TableProvider for TopicTable {
    fn schema(&self) -> SchemaRef {
        self.source.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> PlanResult<Vec<TableProviderFilterPushDown>> {
        // A record that a condition excludes still replaces its key's earlier value.
        let support = match self.source.is_latest {
            true => TableProviderFilterPushDown::Unsupported,
            false => TableProviderFilterPushDown::Inexact,
        };
        Ok(vec![support; filters.len()])
    }

    async fn scan(
        &self,
        session: &dyn Session,
        columns: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let scans = self
            .scans
            .clone()
            .expect("a continuous query isn't executed by DataFusion");
        let bounds = Bounds::of(filters);
        let slices = scans
            .seek(&self.source.topic, &bounds)
            .await
            .map_err(to_datafusion)?;
        let decoder = Arc::new(Decoder::new(
            &self.source,
            columns,
            scans.cluster.schemas.clone(),
        ));
        let schema = decoder.source.schema();
        let readers = match self.source.is_latest || limit.is_some() {
            true => 1,
            false => session.config().target_partitions(),
        };
        let parts = share_out(slices, readers as i64).into_iter().map(|slices| {
            let (scans, decoder, schema, bounds) = (
                scans.clone(),
                decoder.clone(),
                schema.clone(),
                bounds.clone(),
            );
            Arc::new(Scan {
                scans,
                decoder,
                schema,
                bounds,
                slices,
            }) as _
        });
        // The decoder keeps the table's order of columns.
        let rank = |columns: &[usize], column| columns.iter().filter(|it| **it < column).count();
        let order = columns.map(|all| Vec::from_iter(all.iter().map(|it| rank(all, *it))));
        Ok(Arc::new(StreamingTableExec::try_new(
            schema.clone(),
            parts.collect(),
            order.as_deref(),
            [],
            false,
            limit,
        )?))
    }
}

impl Scans {
    async fn seek(&self, topic: &str, bounds: &Bounds) -> Result<Vec<Slice>> {
        let mut slices = self.snapshots[topic].to_vec();
        slices.retain(|it| bounds.partitions.contains(&it.partition.into()));
        let partitions = Vec::from_iter(slices.iter().map(|it| it.partition));
        let firsts = match bounds.times.start().saturating_add(999) / 1000 {
            ..=0 => vec![0; slices.len()],
            millis => {
                offsets_at(
                    &self.cluster.client.admin(),
                    topic,
                    &partitions,
                    Timestamp(millis),
                )
                .await?
            }
        };
        for (Slice { offsets, .. }, first) in slices.iter_mut().zip(firsts) {
            let first = if first < 0 { offsets.end } else { first };
            *offsets = offsets.start.max(first).max(*bounds.offsets.start())
                ..offsets.end.min(bounds.offsets.end().saturating_add(1));
        }
        slices.retain(|it| !it.offsets.is_empty());
        let mut planned = self.planned.lock().unwrap_or_else(PoisonError::into_inner);
        for slice @ Slice { partition, offsets } in &slices {
            planned.push(format!(
                "{topic}-{partition}: offsets {} to {}",
                offsets.start,
                offsets.end - 1
            ));
            self.progress.inc_length(slice.len() as u64);
        }
        Ok(slices)
    }
}

/// Gives each reader about the same number of offsets.
fn share_out(slices: Vec<Slice>, readers: i64) -> Vec<Vec<Slice>> {
    let share =
        (slices.iter().map(Slice::len).sum::<i64>() / readers + 1).max(OFFSETS_PER_READER_MIN);
    let (mut shares, mut current, mut room) = (Vec::new(), Vec::new(), share);
    for mut rest in slices {
        while rest.len() > room {
            let start = rest.offsets.start;
            rest.offsets.start += room;
            current.push(Slice {
                offsets: start..rest.offsets.start,
                ..rest
            });
            shares.push(std::mem::take(&mut current));
            room = share;
        }
        room -= rest.len();
        current.push(rest);
    }
    shares.push(current);
    shares
}

/// One reader's share.
#[derive(Clone)]
struct Scan {
    scans: Arc<Scans>,
    decoder: Arc<Decoder>,
    schema: SchemaRef,
    bounds: Bounds,
    slices: Vec<Slice>,
}

type Batches = Sender<PlanResult<RecordBatch>>;

impl PartitionStream for Scan {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let mut stream = RecordBatchReceiverStream::builder(self.schema.clone(), 2);
        let (scan, out) = (self.clone(), stream.tx());
        stream.spawn(async move {
            let reader = Reader::new(&scan.scans.cluster.client, &scan.decoder.source.topic);
            let outcome = match scan.decoder.source.is_latest {
                true => scan.read_latest(reader, &context, &out).await,
                false => scan.read_records(reader, &out).await,
            };
            // An error follows the rows before it, which may be all that a `LIMIT` needs.
            if let Err(error) = outcome {
                _ = out.send(Err(to_datafusion(error))).await;
            }
            Ok(())
        });
        stream.build()
    }
}

impl Scan {
    async fn read_records(&self, mut reader: Reader, out: &Batches) -> Result<()> {
        let mut capacity = 0;
        for slice in &self.slices {
            reader.start(slice.clone()).await?;
            while let Some(chunk) = reader.next().await? {
                let (mut cells, mut rows) = (Vec::with_capacity(capacity), 0);
                let outcome = chunk
                    .records()
                    .filter(|it| self.bounds.admit(it, slice.partition))
                    .try_for_each(|record| {
                        match self.decoder.append(&record, slice.partition, &mut cells) {
                            Ok(()) => {
                                rows += 1;
                                Ok(())
                            }
                            Err(error) => {
                                self.skip(&self.locate(error, &record, slice.partition)?)
                            }
                        }
                    });
                capacity = cells.capacity();
                self.send(&cells, rows, out).await?;
                self.scans.progress.inc(chunk.slice.len() as u64);
                outcome?;
            }
        }
        Ok(())
    }

    /// A malformed value matters only if it is its key's latest.
    async fn read_latest(
        &self,
        mut reader: Reader,
        context: &TaskContext,
        out: &Batches,
    ) -> Result<()> {
        type Version = Option<Result<Row, String>>;
        let size = |it: &Version| {
            it.as_ref().map_or(0, |it| {
                it.as_deref().map_or_else(|it| it.len(), Value::size_of_all)
            })
        };
        let memory = MemoryConsumer::new(format!("latest({})", self.decoder.source.topic))
            .register(context.memory_pool());
        let (mut keys, mut bytes) = (IndexMap::<Vec<u8>, Versions<Version>>::new(), 0);
        for slice in &self.slices {
            reader.start(slice.clone()).await?;
            while let Some(chunk) = reader.next_until_caught_up().await? {
                for record in chunk.records() {
                    let Some(key) = record.key else {
                        self.skip(&self.locate(
                            Decoder::missing_key(),
                            &record,
                            slice.partition,
                        )?)?;
                        continue;
                    };
                    let version = match record
                        .value
                        .map(|_| self.decoder.row(&record, slice.partition))
                    {
                        Some(Err(error)) => {
                            Some(Err(self.locate(error, &record, slice.partition)?))
                        }
                        row => row.and_then(Result::ok).map(Ok),
                    };
                    bytes += size(&version);
                    match keys.entry(key.into()).or_default().set(
                        slice.partition,
                        record.timestamp.0,
                        version,
                    ) {
                        Some(previous) => bytes -= size(&previous),
                        None => bytes += key.len() + KEY_OVERHEAD_BYTES,
                    }
                }
                memory.try_resize(bytes)?;
                self.scans.progress.inc(chunk.slice.len() as u64);
            }
        }
        let (mut cells, mut rows, mut bytes) = (Vec::new(), 0, 0);
        for versions in keys.values() {
            match versions.latest().unwrap_or(&None) {
                None => {}
                Some(Ok(row)) => {
                    cells.extend_from_slice(row);
                    (rows, bytes) = (rows + 1, bytes + Value::size_of_all(row));
                }
                Some(Err(problem)) => self.skip(problem)?,
            }
            if bytes > BATCH_BYTES {
                self.send(&cells, rows, out).await?;
                (cells, rows, bytes) = (Vec::new(), 0, 0);
            }
        }
        self.send(&cells, rows, out).await
    }

    async fn send(&self, cells: &[Value<'_>], rows: usize, out: &Batches) -> Result<()> {
        if rows > 0 {
            out.send(batch_of(&self.schema, cells, rows)).await?;
        }
        Ok(())
    }

    /// The message for a malformed record. Fails if something else is at fault.
    fn locate(
        &self,
        error: FormatError,
        record: &RecordView<'_>,
        partition: i32,
    ) -> Result<String> {
        let message = format!(
            "can't read offset {} of {}-{partition}: {error}",
            record.offset, self.decoder.source.topic
        );
        match error {
            FormatError::Malformed(_) => Ok(message),
            _ => bail!(message),
        }
    }

    fn skip(&self, problem: &str) -> Result<()> {
        let Some(skipped) = &self.scans.skipped else {
            bail!("{problem} (--skip-malformed skips such records)");
        };
        skipped.fetch_add(1, Relaxed);
        Ok(())
    }
}

fn to_datafusion(error: anyhow::Error) -> DataFusionError {
    error
        .downcast()
        .unwrap_or_else(|error| DataFusionError::External(error.into()))
}

impl Debug for TopicTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(f)
    }
}

impl Debug for Scan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.slices.fmt(f)
    }
}
