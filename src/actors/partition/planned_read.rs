//! A read that a replica has planned. The requester carries it out, off the replica's thread.

use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use actix_rt::task::spawn_blocking;
use bytes::Bytes;

use super::replica::{CorruptionReporter, PartitionGauges};
use crate::thread_pool::ThreadPool;
use klamm_model::{ErrorCode, Refusal};
use klamm_storage::fs::File;
use klamm_storage::log::{Extent, LogError, ReadPlan, Verification};

pub use klamm_storage::fs::VerifiedRange;
pub use klamm_storage::log::{
    AbortedTransactions, ChunkChecksum, FirstBatch, ReadableBytes, VerifiedBatches,
};

/// How a connection can send batches.
#[derive(Clone, Copy, PartialEq)]
pub enum Delivery {
    /// Only from memory, because it encrypts them.
    FromMemory,
    /// Also from their file.
    FromMemoryOrFile,
}

/// The result of a read for a client.
pub enum Batches {
    /// They were read.
    InMemory(Bytes),
    /// They were only verified.
    InFile(VerifiedBatches),
}

/// Holds the segments that it reads, so the log may roll or delete them meanwhile.
pub struct PlannedRead {
    plan: ReadPlan,
    measured: OnceLock<ReadableBytes>,
    corruption: CorruptionReporter,
    /// The partition's gauges, if a client reads.
    counted: Option<Arc<PartitionGauges>>,
    is_download: bool,
}

impl PlannedRead {
    pub(crate) fn new(plan: ReadPlan, corruption: &CorruptionReporter) -> Self {
        PlannedRead {
            plan,
            measured: OnceLock::new(),
            corruption: corruption.clone(),
            counted: None,
            is_download: false,
        }
    }

    /// Damage in the bucket says nothing about the local log, so it isn't reported.
    pub(crate) fn of_download(plan: ReadPlan) -> Self {
        PlannedRead {
            is_download: true,
            ..PlannedRead::new(plan, &CorruptionReporter::new(drop))
        }
    }

    /// Counts what is read as sent to a client.
    pub(crate) fn for_client(mut self, gauges: &Arc<PartitionGauges>) -> Self {
        self.counted = Some(gauges.clone());
        self
    }

    /// Whether its batches come from the bucket.
    pub fn is_download(&self) -> bool {
        self.is_download
    }

    /// Whether there is nothing to read.
    pub fn is_empty(&self) -> bool {
        self.plan.is_empty()
    }

    /// Whether the log may hold more than was asked for, and the first batch may be larger.
    pub fn is_limited(&self) -> bool {
        self.plan.is_limited()
    }

    /// The most that it reads, unless the first batch is larger.
    pub fn bytes_max(&self) -> usize {
        self.plan.bytes_max()
    }

    /// The exact size of what it reads, which is measured only once. If that fails, the maximum: the read itself reports
    /// the error.
    pub async fn measure(&self) -> ReadableBytes {
        if let Some(measured) = self.measured.get() {
            return *measured;
        }
        let extent = self.plan.extent();
        let measured = match extent.measure_cached() {
            Ok(None) => match spawn_blocking(move || extent.measure()).await {
                Ok(measured) => measured.ok(),
                Err(panic) => {
                    log::error!("a log read panicked, which is a bug: {panic}");
                    None
                }
            },
            cached => cached.ok().flatten(),
        };
        let measured = measured.map(|it| *self.measured.get_or_init(|| it));
        measured.unwrap_or(ReadableBytes {
            total: self.bytes_max(),
            first_batch: self.bytes_max(),
            skip_to: None,
        })
    }

    /// Whether the log ends in this read's segment.
    pub fn reaches_end(&self) -> bool {
        self.plan.reaches_end()
    }

    /// Where the batches of this read can be read again.
    pub fn source(&self) -> ReadSource {
        ReadSource {
            extent: self.plan.extent(),
            start: None,
        }
    }

    /// Like [`Self::carry_out`], but leaves the batches in their file if they are best sent from there. A large read from the
    /// page cache runs on one of the `readers`.
    pub async fn deliver(
        mut self,
        bytes_max: usize,
        first: FirstBatch,
        delivery: Delivery,
        readers: &ThreadPool,
    ) -> Result<Batches, Refusal> {
        self.plan = self.plan.limited(bytes_max, first);
        if let Some(eviction) = self.plan.drop_behind() {
            spawn_blocking(eviction);
        }
        if delivery == Delivery::FromMemoryOrFile
            && let Some(verification) = self.plan.verification()
            && let Some(batches) = Box::pin(verify(verification, readers)).await
        {
            self.counted.inspect(|gauges| gauges.sent(batches.bytes));
            return Ok(Batches::InFile(batches));
        }
        let cached = if self.plan.is_laborious() {
            let plan = self.plan.clone();
            let cached = Box::pin(readers.run(move || plan.read_cached())).await;
            cached.ok_or(ErrorCode::UnknownServerError)?
        } else {
            self.plan.read_cached()
        };
        self.complete(cached).await.map(Batches::InMemory)
    }

    /// Reads whole batches, of at most `bytes_max`. Data that isn't in the page cache is read on a blocking thread.
    pub async fn carry_out(
        mut self,
        bytes_max: usize,
        first: FirstBatch,
    ) -> Result<Bytes, Refusal> {
        self.plan = self.plan.limited(bytes_max, first);
        let cached = self.plan.read_cached();
        self.complete(cached).await
    }

    /// Reads from the disk, unless the batches were cached.
    async fn complete(self, cached: Result<Option<Bytes>, LogError>) -> Result<Bytes, Refusal> {
        let plan = self.plan;
        let read = match cached {
            Ok(Some(bytes)) => Ok(bytes),
            Ok(None) => match spawn_blocking(move || plan.read()).await {
                Ok(read) => read,
                Err(panic) => {
                    log::error!("a log read panicked, which is a bug: {panic}");
                    return Err(ErrorCode::UnknownServerError.into());
                }
            },
            Err(error) => Err(error),
        };
        if let (Ok(bytes), Some(gauges)) = (&read, &self.counted) {
            gauges.sent(bytes.len());
        }
        read.map_err(|error| {
            self.corruption.report_if_corrupt(&error);
            refusal(&error)
        })
    }
}

/// `None` if an ordinary read is needed.
async fn verify(mut verification: Verification, readers: &ThreadPool) -> Option<VerifiedBatches> {
    if verification.reuse() {
        return verification.finish();
    }
    // Another reader may verify the same batches while this job waits for a thread.
    let job = move || {
        (
            verification.reuse() || verification.run_cached(),
            verification,
        )
    };
    match readers.run(job).await? {
        (true, verification) => verification.finish(),
        (false, verification) => spawn_blocking(move || verification.finish()).await.ok()?,
    }
}

/// The place of a read's batches in their segment, which it holds open.
pub struct ReadSource {
    extent: Extent,
    /// The file and the position of the first batch, once they were needed.
    start: Option<(Arc<dyn File>, u64)>,
}

impl ReadSource {
    /// Whether it holds the space of a deleted segment.
    pub fn is_deleted(&self) -> bool {
        self.extent.is_deleted()
    }

    /// Reads a range of the batches again, without checking it. The log may have been truncated or damaged since.
    pub async fn read(&mut self, range: Range<usize>) -> io::Result<Vec<u8>> {
        let (file, start) = match &self.start {
            Some(start) => start.clone(),
            None => {
                let extent = self.extent.clone();
                let start = spawn_blocking(move || extent.locate()).await??;
                self.start.insert(start).clone()
            }
        };
        let (mut bytes, position) = (vec![0; range.len()], start + range.start as u64);
        if file.read_at_cached(&mut bytes, position)? == Some(range.len()) {
            return Ok(bytes);
        }
        let read = move || match file.read_at(&mut bytes, position)? == range.len() {
            true => Ok(bytes),
            false => Err(io::ErrorKind::UnexpectedEof.into()),
        };
        spawn_blocking(read).await?
    }
}

fn refusal(error: &LogError) -> Refusal {
    log::error!("can't read a log: {error}");
    Refusal::new(error.code(), error.to_string())
}
