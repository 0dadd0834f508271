//! Reads a share-partition's log, finds the records to deliver, and keeps the latest batches in memory.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU64;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::task::spawn_blocking;

use super::CACHE_BYTES;
use super::actor::Place;
use crate::partition::{AbortedTransactions, FirstBatch, Read, ReadFrom, Reader};
use klamm_engine::metadata::TopicConfig;
use klamm_engine::share::{ScanRules, Scanned};
use klamm_model::queue::ADDRESSEE_HEADER;
use klamm_model::{ErrorCode, Isolation, Offset, Refusal, lock};
use klamm_record::{Batch, BatchHeader, Bookmark, RecordError, RecordView};
use klamm_remote::RECORDS_BYTES_MAX;

/// The size of a read for new records, unless the node has many share-partitions.
const SCAN_BYTES_MAX: usize = 2 << 20;
/// The same in a topic with delays, whose records rarely stay in the cache until they are due.
const DELAYED_SCAN_BYTES_MAX: usize = 256 << 10;
/// The size of a read for records that have waited.
const REREAD_BYTES: usize = 32 << 10;
const CHUNKS_MAX: usize = 4;
/// A century. The topic's own limit doesn't apply here, since it may have been lowered after a record was accepted.
const DELAY_MS_MAX: i64 = 100 * 365 * 86_400_000;

static KEY_HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The batches of one read.
pub(super) struct Chunk {
    pub bytes: Bytes,
    /// Never empty.
    batches: Vec<(BatchHeader, Range<usize>)>,
    isolation: Isolation,
    aborted: Option<AbortedTransactions>,
    _memory: OwnedSemaphorePermit,
}

/// A share-partition's latest reads.
#[derive(Default)]
pub(super) struct Cache {
    /// The newest first.
    chunks: VecDeque<Chunk>,
    is_used: Cell<bool>,
    /// In the batch that was last cut for a fetch.
    pub bookmark: RefCell<Bookmark>,
}

impl Cache {
    pub fn add(&mut self, chunk: Chunk) {
        self.chunks.push_front(chunk);
        self.chunks.truncate(CHUNKS_MAX);
        self.is_used.set(true);
    }

    pub fn clear(&mut self) {
        self.chunks.clear();
    }

    /// Frees the memory unless a batch was added or found since the last call.
    pub fn clear_if_unused(&mut self) {
        if !self.is_used.take() {
            self.clear();
        }
    }

    /// The batch with this offset: its header, and its place in its chunk's bytes.
    pub fn find(&self, offset: Offset) -> Option<(&BatchHeader, &Bytes, Range<usize>)> {
        self.chunks.iter().find_map(|chunk| {
            let (header, range) = chunk.find(offset)?;
            self.is_used.set(true);
            Some((header, &chunk.bytes, range.clone()))
        })
    }
}

impl Chunk {
    pub fn end(&self) -> Offset {
        self.batches[self.batches.len() - 1].0.next_offset()
    }

    pub fn find(&self, offset: Offset) -> Option<&(BatchHeader, Range<usize>)> {
        let index = self
            .batches
            .partition_point(|(it, _)| it.next_offset() <= offset);
        self.batches
            .get(index)
            .filter(|(it, _)| it.base_offset <= offset)
    }

    /// `None` if it has records for this group alone, and the read hasn't told whether they are committed.
    fn scan(
        &self,
        topic: &str,
        group: &str,
        rules: ScanRules,
    ) -> Result<Option<Vec<Scanned>>, RecordError> {
        let start = self.batches[0].0.base_offset;
        let aborted = self
            .aborted
            .as_ref()
            .map(|all| all.batches(start, self.end()));
        let mut found = Vec::<Scanned>::new();
        for (header, range) in self
            .batches
            .iter()
            .filter(|(header, _)| header.record_count > 0)
        {
            let is_aborted = aborted
                .as_ref()
                .is_some_and(|aborted| aborted.contains(header));
            let is_hidden = header.attributes.is_control()
                || (is_aborted && rules.isolation == Isolation::ReadCommitted);
            if is_hidden || !needs_records(rules, header) {
                let offsets = header.base_offset..header.next_offset();
                found.push(Scanned {
                    offsets,
                    is_hidden,
                    due: None,
                    key: None,
                });
                continue;
            }
            let first = found.len();
            for record in
                &Batch::parse(self.bytes.slice(range.clone()))?.records(RECORDS_BYTES_MAX)?
            {
                let record = record?;
                let is_hidden = match addressee(topic, header, &record) {
                    None => false,
                    Some(other) if other != group.as_bytes() => true,
                    Some(_) if self.isolation == Isolation::ReadUncommitted => return Ok(None),
                    Some(_) => is_aborted,
                };
                let next = scanned(rules, &record, is_hidden);
                match found[first..].last_mut() {
                    Some(last) if continues(last, &next) => last.offsets.end = next.offsets.end,
                    _ => found.push(next),
                }
            }
        }
        Ok(Some(found))
    }
}

/// Otherwise the batch's header is enough. It doesn't say which records compaction has removed.
fn needs_records(rules: ScanRules, header: &BatchHeader) -> bool {
    let may_have_addressees =
        header.attributes.is_transactional() && !header.attributes.is_control();
    rules.reads_delays
        || rules.reads_keys
        || may_have_addressees
        || header.record_count <= header.last_offset_delta
}

/// The only group that gets a redriven record.
fn addressee<'a>(topic: &str, batch: &BatchHeader, record: &RecordView<'a>) -> Option<&'a [u8]> {
    let headers = batch
        .attributes
        .is_transactional()
        .then(|| record.headers.iter())?;
    let named = headers.filter(|header| header.key == ADDRESSEE_HEADER);
    named
        .last()?
        .value?
        .strip_prefix(topic.as_bytes())?
        .strip_prefix(b":")
}

fn scanned(rules: ScanRules, record: &RecordView<'_>, is_hidden: bool) -> Scanned {
    // An invalid header is older than the topic's config.
    let due = || record.due(record.timestamp, DELAY_MS_MAX).ok().flatten();
    let key = record.key.filter(|_| rules.reads_keys);
    Scanned {
        offsets: record.offset..record.offset + 1,
        is_hidden,
        due: rules.reads_delays.then(due).flatten(),
        key: key.map(|key| NonZeroU64::MIN | KEY_HASHER.hash_one(key)),
    }
}

fn continues(last: &Scanned, next: &Scanned) -> bool {
    (last.offsets.end, last.is_hidden, last.due) == (next.offsets.start, next.is_hidden, next.due)
        && last.key.or(next.key).is_none()
}

impl Place {
    /// Reads new records. `None` if there are none; `more` is notified when that changes.
    pub async fn scan(
        &self,
        offset: Offset,
        rules: ScanRules,
        more: &Arc<Notify>,
    ) -> Result<Option<(Chunk, Vec<Scanned>)>, Refusal> {
        let bytes_max = match rules.reads_delays {
            true => self.scan_bytes().min(DELAYED_SCAN_BYTES_MAX),
            false => self.scan_bytes(),
        };
        // An interrupted redrive must not reach a group that otherwise reads uncommitted records.
        for isolation in [rules.isolation, Isolation::ReadCommitted] {
            let request = || Read {
                bytes_max,
                reader: Some(Reader::new(more)),
                ..self.request(offset, isolation)
            };
            let Some(chunk) = self.read(request).await? else {
                break;
            };
            let is_slow = chunk
                .batches
                .iter()
                .any(|(header, _)| needs_records(rules, header));
            let (topic, group) = (self.topic.clone(), self.group.clone());
            let scan = move || {
                Ok(chunk
                    .scan(topic.as_str(), &group, rules)?
                    .map(|found| (chunk, found)))
            };
            let found = match is_slow {
                true => decoding(scan).await?,
                false => scan().map_err(undecodable)?,
            };
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Reads the batch with this offset again, and more of the log if several records are needed. `None` if it is deleted.
    pub async fn reread(&self, offset: Offset, records: usize) -> Result<Option<Chunk>, Refusal> {
        let bytes_max = records.saturating_mul(REREAD_BYTES).min(self.scan_bytes());
        match self
            .read(|| Read {
                bytes_max,
                ..self.request(offset, Isolation::ReadUncommitted)
            })
            .await?
        {
            Some(chunk) if chunk.find(offset).is_some() => Ok(Some(chunk)),
            _ if offset < self.log().start() => Ok(None),
            _ => Err(ErrorCode::OffsetNotAvailable.into()),
        }
    }

    /// The size of a read that is followed by others in order.
    fn scan_bytes(&self) -> usize {
        let share = CACHE_BYTES / CHUNKS_MAX / (lock(&self.shares.running).len() + 1);
        share.clamp(REREAD_BYTES, SCAN_BYTES_MAX)
    }

    /// Whether there is certainly nothing to read from this offset on.
    pub fn ends_at(&self, offset: Offset, isolation: Isolation) -> bool {
        self.replica
            .read_at_end(&mut self.request(offset, isolation))
            .is_some()
    }

    /// Otherwise offsets without records are gaps that a mirror or a restore has left.
    pub fn is_compacted(&self) -> bool {
        let image = self.shares.image();
        let defaults = self.shares.resources.defaults.as_of(&image, None);
        let topic = image.topic(self.replica.id().topic_id);
        topic.is_some_and(|it| TopicConfig::of(it, &defaults).cleanup_policy.compacts())
    }

    /// Whether a read may have to wait for memory.
    pub fn is_memory_scarce(&self) -> bool {
        self.shares.memory.available_permits() < CACHE_BYTES / 4
    }

    fn request(&self, offset: Offset, isolation: Isolation) -> Read {
        Read {
            current_leader_epoch: self.epoch,
            offset,
            bytes_max: REREAD_BYTES,
            first: FirstBatch::Always,
            isolation,
            rack: None,
            reader: None,
        }
    }

    async fn read(&self, request: impl Fn() -> Read) -> Result<Option<Chunk>, Refusal> {
        let log = self.log();
        let (reply, offset, bytes_max, isolation) = loop {
            let mut read @ Read {
                offset,
                bytes_max,
                isolation,
                ..
            } = request();
            // This wakes no sleeping replica.
            if log.read_at_end(&mut read).is_some() {
                return Ok(None);
            }
            match log.read(read).await? {
                (_, Some(download)) => download.await,
                (reply, None) => break (reply, offset, bytes_max, isolation),
            }
        };
        let plan = match reply.found {
            Ok(ReadFrom::Here(plan)) => plan,
            Ok(ReadFrom::Bucket(Some(code))) => return Err(code.into()),
            Err(refusal) if offset >= reply.log_start_offset => return Err(refusal),
            _ => return Ok(None),
        };
        let size = match plan.is_limited() {
            true => plan.measure().await.first_batch.max(plan.bytes_max()),
            false => plan.bytes_max(),
        };
        let memory = self
            .shares
            .memory
            .clone()
            .acquire_many_owned(size.min(CACHE_BYTES / 4) as u32);
        let _memory = memory.await.expect("it is never closed");
        let bytes = plan.carry_out(bytes_max, FirstBatch::Always).await?;
        let batches = Vec::from_iter(BatchHeader::each_in(&bytes));
        Ok((!batches.is_empty()).then_some(Chunk {
            bytes,
            batches,
            isolation,
            aborted: reply.aborted,
            _memory,
        }))
    }
}

/// Decompresses records on another thread.
pub(super) async fn decoding<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, RecordError> + Send + 'static,
) -> Result<T, Refusal> {
    spawn_blocking(job)
        .await
        .map_err(|_| ErrorCode::UnknownServerError)?
        .map_err(undecodable)
}

pub(super) fn undecodable(error: RecordError) -> Refusal {
    Refusal::new(ErrorCode::CorruptMessage, error.to_string())
}
