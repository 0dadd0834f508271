//! The task that copies one partition. After any error it starts again from the target's end.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use klamm_client::TopicPartition;
use klamm_model::{Backoff, ErrorCode, Offset, SCHEMAS_TOPIC, TopicId, lock};
use klamm_protocol::Records;
use klamm_protocol::produce::{self, PartitionProduceData, TopicProduceData};
use klamm_record::Batch;
use tokio::time::{Instant, sleep};

use super::Shared;
use super::fetcher::Lease;
use crate::Error;
use crate::chunk::Chunk;
use crate::cluster::Bound;
use crate::configs::check_still_mirror;
use crate::log::{Cleanup, Log};
use crate::verify::{self, Depth, Verification};

/// The limits of a Produce request, unless a single batch is larger.
const REQUEST_BATCHES_MAX: usize = 4096;
const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;
const PRODUCE_TIMEOUT_MS: i32 = 10_000;
const ACKS_ALL: i16 = -1;
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// What the task has to tell. It outlives the task if that is replaced.
#[derive(Default)]
pub struct Progress {
    /// The size of the batches that this process has appended.
    pub bytes: u64,
    /// The last error, and since when attempts have failed.
    pub failure: Option<(Error, Instant)>,
    /// The last offsets that the source has deleted before they were copied.
    pub missed: Option<(Offset, Offset)>,
    /// The source has compacted offsets that weren't copied yet, and may have removed tombstones that the target needs.
    may_lack_tombstones: bool,
}

/// A partition to copy.
pub struct Copier {
    pub shared: Arc<Shared>,
    pub partition: TopicPartition,
    pub source_id: TopicId,
    pub target_id: TopicId,
    /// The target's `klamm.mirror.source`.
    pub mirror_source: Arc<str>,
    pub cleanup: Cleanup,
    pub progress: Arc<Mutex<Progress>>,
}

/// The target's log, as far as this task has written it.
struct Target {
    log: Log,
    start: Offset,
    end: Offset,
}

impl Copier {
    /// Ends only if the logs have diverged.
    pub async fn run(self, mut metadata_since: Instant) {
        let mut pause = RETRY_PAUSE_MIN;
        while !matches!(lock(&self.progress).failure, Some((Error::Diverged(_), _))) {
            let began = Instant::now();
            let Err(error) = self.copy(metadata_since).await;
            metadata_since = Instant::now();
            if error.code() == Some(ErrorCode::UnexpectedOffset) {
                // Another mirror was faster, or the outcome of an earlier append wasn't known.
                pause = RETRY_PAUSE_MAX;
            } else {
                let failure = &mut lock(&self.progress).failure;
                let since = failure.take().map_or(metadata_since, |(_, since)| since);
                *failure = Some((error, since));
                pause = match began.elapsed() > RETRY_PAUSE_MAX {
                    true => RETRY_PAUSE_MIN,
                    false => Backoff::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX).after(pause),
                };
            }
            sleep(pause).await;
        }
    }

    /// Reads the next chunk while it writes one.
    async fn copy(&self, metadata_since: Instant) -> Result<Infallible, Error> {
        let mut lease: Lease = self.shared.admit().await;
        let (source, mut target) = self.locate(metadata_since).await?;
        let mut chunk = self.resume(&source, &target).await?;
        let has_older_records = target.end > target.start;
        loop {
            let (next, log_start) = (chunk.next, chunk.log_start);
            let suspects_tombstones = {
                let progress = &mut *lock(&self.progress);
                progress.may_lack_tombstones |= has_older_records && chunk.is_compacted;
                progress.may_lack_tombstones && self.cleanup == Cleanup::Compact
            };
            let must_verify = suspects_tombstones && next >= chunk.stable_end;
            let write = self.write(&mut target, chunk, lease);
            let read = self.shared.fetchers.read(&source, next, log_start);
            (chunk, lease) = if must_verify {
                write.await?;
                let mut verification = Verification::new(self.cleanup, Depth::All);
                verification.advance(&source, &target.log, next).await?;
                lock(&self.progress).may_lack_tombstones = false;
                read.await?
            } else {
                // An error of the read doesn't interrupt the write.
                tokio::try_join!(write, async { Ok(read.await) })?.1?
            };
        }
    }

    async fn locate(&self, since: Instant) -> Result<(Log, Target), Error> {
        let Shared { source, target, .. } = &*self.shared;
        let source = Log::locate(source, &self.partition, self.cleanup, since).await?;
        let log = Log::locate(target, &self.partition, self.cleanup, since).await?;
        if (source.topic_id, log.topic_id) != (self.source_id, self.target_id) {
            return Err(Error::Failed("the topic was created again".into()));
        }
        let start = log.offset(Bound::Start).await?;
        let end = log.offset(Bound::End).await?;
        Ok((source, Target { log, start, end }))
    }

    /// Checks that the source's log continues the target's, and reads its first chunk.
    async fn resume(&self, source: &Log, target: &Target) -> Result<Chunk, Error> {
        let (start, end) = (source.offset(Bound::Start).await?, target.end);
        let chunk = match source.read(start.max(end)).await {
            Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                return Err(match source.offset(Bound::End).await? {
                    source_end if source_end < end => Error::Diverged(format!(
                        "the source ends at offset {source_end}, and the target at {end}: the source has lost records"
                    )),
                    _ => error,
                });
            }
            chunk => chunk?,
        };
        verify::check_tail(source, &target.log, start.max(target.start)..end).await?;
        if start > end && end > Offset::ZERO {
            lock(&self.progress).missed = Some((end, start));
        }
        Ok(chunk)
    }

    /// Appends the chunk, and deletes what the source has deleted.
    async fn write(&self, target: &mut Target, chunk: Chunk, lease: Lease) -> Result<(), Error> {
        let (next, start) = (chunk.next, chunk.log_start.min(chunk.next));
        let batches = chunk.without_gaps(target.end)?;
        let mut rest = &batches[..];
        while !rest.is_empty() {
            let (request, later) = rest.split_at(fitting_in_request(rest));
            self.append(&target.log, request).await?;
            rest = later;
        }
        target.end = next;
        drop((batches, lease));
        let (topic, partition) = &self.partition;
        if start > target.start && &**topic != SCHEMAS_TOPIC {
            let cluster = &target.log.cluster;
            check_still_mirror(cluster, Some(target.log.leader), topic, &self.mirror_source)
                .await?;
            let admin = cluster.client.admin();
            let deleted = admin.delete_records(topic, *partition, start).await;
            target.start = deleted.map_err(|error| cluster.failed(error))?;
        }
        lock(&self.progress).failure = None;
        Ok(())
    }

    async fn append(&self, log: &Log, batches: &[Batch]) -> Result<(), Error> {
        let partition_data = batches.iter().map(|batch| PartitionProduceData {
            index: self.partition.1,
            records: Records(batch.bytes().clone()),
            expected_offset: batch.header().base_offset,
        });
        let request = produce::Request {
            transactional_id: None,
            acks: ACKS_ALL,
            timeout_ms: PRODUCE_TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: self.partition.0.to_string(),
                topic_id: self.target_id,
                partition_data: partition_data.collect(),
                mirror_source: Some(self.mirror_source.to_string()),
            }],
        };
        let response = log.cluster.raw().produce_copies(log.leader, &request).await;
        let topics = response
            .map_err(|error| log.cluster.failed(error))?
            .responses;
        let results = topics.into_iter().flat_map(|it| it.partition_responses);
        for (result, batch) in results.zip(batches) {
            log.check(result.error_code, result.error_message)?;
            lock(&self.progress).bytes += batch.bytes().len() as u64;
        }
        Ok(())
    }
}

/// How many of the first batches go into one request: at least one.
fn fitting_in_request(batches: &[Batch]) -> usize {
    let mut bytes = 0;
    let fitting = batches
        .iter()
        .take(REQUEST_BATCHES_MAX)
        .take_while(|batch| {
            bytes += batch.bytes().len();
            bytes <= REQUEST_BYTES_MAX
        });
    fitting.count().max(1)
}
