//! [`Scan`]: reads slices of a topic as batches of rows.

use std::fmt::{self, Debug};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use anyhow::{Result, bail};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchReceiverStream;
use datafusion::physical_plan::streaming::PartitionStream;
use indexmap::IndexMap;
use klamm_client::replay::Until;
use klamm_record::RecordView;
use klamm_sql_data::{Row, Value, batch_of};
use klamm_sql_read::{Bounds, Decoder, Versions, announces_deletes};
use klamm_streams::format::FormatError;
use tokio::sync::mpsc::Sender;

use super::cache::CachedTable;
use super::indexed::{Condition, StoredRecord};
use super::{Reader, Scans, Slice};

/// What a key of `latest` takes besides its bytes and its row.
const KEY_OVERHEAD_BYTES: usize = 160;
const CACHED_BATCH_ROWS: usize = 1024;
const BATCH_BYTES: usize = 1 << 20;
/// With smaller fetches, a scan often waits for the broker.
const FETCH_BYTES: i32 = 4 << 20;

/// One reader's share.
#[derive(Clone)]
pub struct Scan {
    pub scans: Arc<Scans>,
    pub decoder: Arc<Decoder>,
    pub schema: SchemaRef,
    pub bounds: Bounds,
    pub slices: Vec<Slice>,
    /// It is read instead of the slices, if it can be.
    pub cached: Option<(CachedTable, Vec<Condition>)>,
    pub batch_rows: usize,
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
            // An error follows the rows before it, which may be all that a `LIMIT` needs.
            if let Err(error) = scan.read(&context, &out).await {
                _ = out.send(Err(to_datafusion(error))).await;
            }
            Ok(())
        });
        stream.build()
    }
}

impl Scan {
    async fn read(&self, context: &TaskContext, out: &Batches) -> Result<()> {
        let (cluster, source) = (&self.scans.cluster, &self.decoder.source);
        if let Some((table, conditions)) = &self.cached
            && let Some(records) = table.find(conditions, &cluster.schemas).await
        {
            return self.read_cached(&records, out).await;
        }
        let reader = Reader::with_fetches_of(FETCH_BYTES, &cluster.client, &source.topic);
        match source.is_latest {
            true => self.read_latest(reader, context, out).await,
            false => self.read_records(reader, out).await,
        }
    }

    async fn read_cached(&self, records: &[StoredRecord], out: &Batches) -> Result<()> {
        for batch in records.chunks(CACHED_BATCH_ROWS) {
            let (mut cells, mut rows) = (Vec::new(), 0);
            self.decode(
                batch.iter().map(|it| (it.view(), it.partition)),
                &mut cells,
                &mut rows,
            )?;
            self.send(&cells, rows, out).await?;
        }
        Ok(())
    }

    async fn read_records(&self, mut reader: Reader, out: &Batches) -> Result<()> {
        let mut capacity = 0;
        for slice in &self.slices {
            reader.start(slice.clone(), Until::Offset).await?;
            while let Some(chunk) = reader.next().await? {
                let (mut cells, mut rows) = (Vec::with_capacity(capacity), 0);
                let outcome = self.decode(
                    chunk.records().map(|it| (it, slice.partition)),
                    &mut cells,
                    &mut rows,
                );
                capacity = cells.capacity();
                self.send(&cells, rows, out).await?;
                self.scans.progress.inc(chunk.slice.len() as u64);
                outcome?;
            }
        }
        Ok(())
    }

    /// Adds the rows before the first error.
    fn decode<'a>(
        &self,
        mut records: impl Iterator<Item = (RecordView<'a>, i32)>,
        cells: &mut Vec<Value<'a>>,
        rows: &mut usize,
    ) -> Result<()> {
        // Unlike a `for` loop, this keeps each record in registers.
        records.try_for_each(|(record, partition)| {
            if self.bounds.admit(&record, partition) {
                match self.decoder.append(&record, partition, cells) {
                    Ok(()) => *rows += 1,
                    Err(error) => self.skip(&self.locate(error, &record, partition)?)?,
                }
            }
            Ok(())
        })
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
            reader.start(slice.clone(), Until::CaughtUp).await?;
            while let Some(chunk) = reader.next().await? {
                for record in chunk.records().filter(|record| !announces_deletes(record)) {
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
        let width = self.schema.fields().len();
        for start in (0..rows).step_by(self.batch_rows) {
            let end = rows.min(start + self.batch_rows);
            out.send(batch_of(
                &self.schema,
                &cells[start * width..end * width],
                end - start,
            ))
            .await?;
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

pub fn to_datafusion(error: anyhow::Error) -> DataFusionError {
    error
        .downcast()
        .unwrap_or_else(|error| DataFusionError::External(error.into()))
}

impl Debug for Scan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.slices.fmt(f)
    }
}
