//! The cleaner's work: finds the last record of each key, and writes segments without the
//! superseded ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::super::LogError;
use super::super::scan::{Check, RECORDS_BYTES_MAX};
use super::super::segment::{LOG_SUFFIX, OffsetPosition, SealedSegment, segment_path};
use super::offset_map::OffsetMap;
use super::output::{CleanedSegment, SegmentWriter, remove_temporary};
use super::transactions::{Batches, Transactions};
use super::{Cancel, Compaction, ReplacedSegments, Replacement};
use crate::fs::File;
use crate::lease::Lease;
use klamm_model::{Offset, Timestamp};
use klamm_record::{
    Batch, BatchHeader, BatchRecords, EmptyBatch, Filtered, ProducerStamp, RecordView, Removed,
    Retention, filter,
};

/// How long a cleaner runs without a pause, unless a single batch takes longer.
const SLICE: Duration = Duration::from_micros(500);
/// How long it then leaves the core to other threads.
const PAUSE: Duration = Duration::from_micros(200);

impl Compaction {
    /// Leaves the tombstones and markers from this offset on as they are, for a replica that may
    /// not have them yet.
    pub fn keep_deletions_from(&mut self, offset: Offset) {
        self.deletions.replicated_to = offset;
    }

    /// Runs the compaction and waits for the disk. `replace` must have the log's owner call
    /// [`Log::replace`].
    ///
    /// [`Log::replace`]: super::Log::replace
    pub fn run(
        self,
        replace: impl FnMut(Replacement) -> Result<ReplacedSegments, LogError>,
    ) -> Result<CompactionOutcome, LogError> {
        let cancelled = self.cancelled.clone();
        // A segment that was truncated while it was read looks corrupt.
        self.clean_all(replace).map_err(|error| match error {
            LogError::Corrupt { .. } if cancelled.is_set() => LogError::Superseded,
            error => error,
        })
    }

    fn clean_all(
        mut self,
        mut replace: impl FnMut(Replacement) -> Result<ReplacedSegments, LogError>,
    ) -> Result<CompactionOutcome, LogError> {
        let lease = self.lease.upgrade().ok_or(LogError::Superseded)?;
        self.check_wanted()?;
        self.leftovers.remove_any(&*self.fs, &self.dir)?;
        let mut known = self.find_last_records()?;
        let clean_to = known.to;
        let (mut bytes_before, mut bytes_after) = (0, 0);
        while self.segments.front().is_some_and(|s| s.base < clean_to) {
            if let Some(replacement) = self.clean(&mut known, &lease)? {
                bytes_before += replacement.group.iter().map(|s| s.size).sum::<u64>();
                bytes_after += replacement.cleaned.size;
                replace(replacement)?.finish()?;
                self.check_wanted()?;
            }
        }
        Ok(CompactionOutcome {
            clean_to,
            cancelled: self.cancelled,
            bytes_before,
            bytes_after,
        })
    }

    fn check_wanted(&self) -> Result<(), LogError> {
        match self.cancelled.is_set() {
            true => Err(LogError::Superseded),
            false => Ok(()),
        }
    }

    /// Maps the keys to their last offsets, from the first dirty offset on, until the map is full.
    /// That may happen within a batch. The next compaction continues there.
    fn find_last_records(&self) -> Result<LastRecords, LogError> {
        let keys_max = self.cleanable_to - self.dirty_from;
        let mut map = OffsetMap::new(self.map_bytes, keys_max.max(0) as u64);
        let dirty_from = self.dirty_from;
        let mut to = dirty_from;
        let mut room = Ok(());
        let transactions = self.transactions.begin(self.cleanable_to);
        for sealed in self.segments.iter().filter(|s| s.next > dirty_from) {
            self.each_batch(sealed, |batch| {
                let next = batch.header().next_offset();
                if room.is_ok() && next > dirty_from {
                    if !transactions.is_aborted(batch.header()) {
                        room = add_keys(&mut map, batch, dirty_from);
                    }
                    to = room.err().map_or(next, |Full { at }| at);
                }
                Ok(())
            })?;
            if room.is_err() {
                break;
            }
        }
        Ok(LastRecords {
            map,
            to,
            older: OlderRecords::Read,
            transactions,
        })
    }

    /// Writes one cleaned segment for the next segments, as many as fit. `None` if nothing would
    /// change.
    fn clean(
        &mut self,
        known: &mut LastRecords,
        lease: &Lease,
    ) -> Result<Option<Replacement>, LogError> {
        let mut group = Vec::from_iter(self.segments.pop_front());
        let Some(base) = group.first().map(|s| s.base) else {
            return Ok(None);
        };
        let cleaned = self.write_cleaned(known, &mut group);
        let same = |size: u64, rewritten| {
            group.len() == 1 && size == group[0].size && rewritten == Rewritten::No
        };
        match cleaned {
            Ok((cleaned, rewritten)) if !same(cleaned.size, rewritten) => Ok(Some(Replacement {
                group,
                cleaned,
                fs: self.fs.clone(),
                dir: self.dir.clone(),
                cancelled: self.cancelled.clone(),
                _lease: lease.clone(),
            })),
            other => {
                remove_temporary(&*self.fs, &self.dir, base);
                other.map(|_| None)
            }
        }
    }

    fn write_cleaned(
        &mut self,
        known: &mut LastRecords,
        group: &mut Vec<Arc<SealedSegment>>,
    ) -> Result<(CleanedSegment, Rewritten), LogError> {
        let (base, interval) = (group[0].base, self.index_interval_bytes);
        let mut output = SegmentWriter::create(&self.fs, &self.dir, base, interval)?;
        let mut rewritten = Rewritten::No;
        let mut next = group.first().cloned();
        while let Some(sealed) = next {
            self.each_batch(&sealed, |batch| match self.filtered(known, batch) {
                Filtered::All => self.keep(&mut output, batch.bytes()),
                Filtered::Some(bytes) => {
                    rewritten = Rewritten::Yes;
                    self.keep(&mut output, &bytes)
                }
                Filtered::Nothing => match self.sequence_of(batch.header()) {
                    Some(empty) => self.keep(&mut output, &empty),
                    None => output.drop_batch(batch.header()),
                },
            })?;
            next = self.next_beside(base, output.position(), known.to);
            group.extend(next.clone());
        }
        Ok((output.finish(self.modified(group)?)?, rewritten))
    }

    fn keep(&self, output: &mut SegmentWriter, batch: &[u8]) -> Result<(), LogError> {
        self.throttle.charge(batch.len());
        output.keep(batch)
    }

    /// When these segments were last written. Retention uses it for records without timestamps.
    fn modified(&self, group: &[Arc<SealedSegment>]) -> Result<Timestamp, LogError> {
        let mut latest = Timestamp(0);
        for sealed in group {
            let modified = self.open(sealed)?.modified();
            let path = segment_path(&self.dir, sealed.base, LOG_SUFFIX);
            latest = latest.max(modified.map_err(LogError::storage("access", &path))?);
        }
        Ok(latest)
    }

    fn open(&self, sealed: &SealedSegment) -> Result<Arc<dyn File>, LogError> {
        let path = segment_path(&self.dir, sealed.base, LOG_SUFFIX);
        match self.fs.open_read_only(&path) {
            // Retention has removed the segment.
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Err(LogError::Superseded),
            file => file.map_err(LogError::storage("read", &path)),
        }
    }

    /// Takes the next segment if it fits into the one that starts at `base` and has `bytes`
    /// already.
    fn next_beside(
        &mut self,
        base: Offset,
        bytes: u64,
        clean_to: Offset,
    ) -> Option<Arc<SealedSegment>> {
        let next = self.segments.front()?;
        let fits = bytes + next.size <= self.segment_bytes
            && next.next - base <= i64::from(i32::MAX)
            && next.base < clean_to;
        fits.then(|| self.segments.pop_front()).flatten()
    }

    /// What is left of a batch.
    fn filtered(&self, known: &mut LastRecords, batch: &Batch) -> Filtered {
        let header = batch.header();
        if header.base_offset >= known.to {
            return Filtered::All;
        }
        if header.attributes.is_control() {
            return (self.filtered_marker(known, batch)).unwrap_or(Filtered::All);
        }
        let filtered = match known.transactions.is_aborted(header) {
            true => Filtered::Nothing,
            false => self.without_superseded(known, batch),
        };
        // Some clients can't get past an empty batch that nothing follows.
        let filtered = match filtered {
            Filtered::Nothing if header.next_offset() == self.cleanable_to => Filtered::All,
            filtered => filtered,
        };
        let became = match filtered {
            Filtered::Nothing => Batches::Removed,
            _ => Batches::Kept,
        };
        known.transactions.note(header, became);
        filtered
    }

    /// `None` for a control batch that isn't a marker.
    fn filtered_marker(&self, known: &mut LastRecords, batch: &Batch) -> Option<Filtered> {
        batch.marker().ok()??;
        let batches = known.transactions.finish(batch.header());
        let retention = (self.transactions).retention_of(batch.header(), batches, &self.deletions);
        let records = batch.records(RECORDS_BYTES_MAX).ok()?;
        filter(batch, &records, self.delete_horizon, |_| retention).ok()
    }

    /// Removes superseded records from a batch. One that can't be read or rewritten stays.
    fn without_superseded(&self, known: &mut LastRecords, batch: &Batch) -> Filtered {
        let header = batch.header();
        let retention_of = |record: &RecordView<'_>| {
            let superseded = match record.key {
                // The map may lack later keys. Without this check, a tombstone could be removed
                // before the record that it deletes.
                _ if record.offset >= known.to => return Retention::Keep,
                Some(key) => known.map.get(key).is_some_and(|l| l > record.offset),
                None => true,
            };
            match record.value {
                _ if superseded => Retention::Remove,
                Some(_) => Retention::Keep,
                None if known.older == OlderRecords::Unread => Retention::Keep,
                None => self.deletions.retention_of(header, record.offset),
            }
        };
        let filtered = readable(batch)
            .and_then(|records| filter(batch, &records, self.delete_horizon, retention_of).ok());
        filtered.unwrap_or_else(|| {
            known.older = OlderRecords::Unread;
            Filtered::All
        })
    }

    /// An empty batch with the producer's sequence, if this is the producer's last batch: the next
    /// one is checked against it.
    fn sequence_of(&self, header: &BatchHeader) -> Option<Bytes> {
        let last = self.last_of_producers.get(&header.producer_id)?;
        let empty = EmptyBatch {
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            leader_epoch: header.leader_epoch,
            stamp: ProducerStamp {
                producer_id: header.producer_id,
                producer_epoch: header.producer_epoch,
                base_sequence: header.base_sequence,
            },
        };
        (*last == header.base_offset).then(|| empty.encode_in_place_of(Removed::with(header)))
    }

    /// Calls `each` with every batch of a segment, after checking it.
    fn each_batch(
        &self,
        sealed: &SealedSegment,
        mut each: impl FnMut(&Batch) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let path = segment_path(&self.dir, sealed.base, LOG_SUFFIX);
        let failed = |e| LogError::storage("read", &path)(e);
        self.check_wanted()?;
        let file = self.open(sealed)?;
        let start = OffsetPosition::of_segment(sealed.base);
        let mut scanner = start.scanner(&*file, sealed.size, Check::Headers);
        let mut slice = TimeSlice::begin();
        loop {
            self.check_wanted()?;
            if let Some(pause) = self.throttle.pause(Instant::now) {
                std::thread::sleep(pause);
                continue;
            }
            slice.pause_if_over();
            let Some((position, header)) = scanner.next_sealed(&path, sealed.next)? else {
                return Ok(());
            };
            let bytes = scanner.batch(position, &header).map_err(failed)?;
            self.throttle.charge(bytes.len());
            let at = OffsetPosition {
                offset: header.base_offset,
                position,
            };
            let batch = Batch::parse(bytes.into());
            each(&batch.map_err(|e| LogError::corrupt(path.clone(), at, e.to_string()))?)?;
        }
    }
}

/// The cleaner's index of the last record of each key.
struct LastRecords {
    map: OffsetMap,
    /// The map has no records from this offset on.
    to: Offset,
    older: OlderRecords,
    transactions: Transactions,
}

/// Whether all records before the current batch could be read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OlderRecords {
    Read,
    /// A batch couldn't be read and stays. It may have an older value of any key, so later
    /// tombstones must stay too.
    Unread,
}

/// The map has no space for the record at this offset.
#[derive(Clone, Copy)]
struct Full {
    at: Offset,
}

/// Maps the keys of a batch to their last offsets, from `from` on.
fn add_keys(map: &mut OffsetMap, batch: &Batch, from: Offset) -> Result<(), Full> {
    let records = readable(batch);
    let records = records.iter().flatten().filter_map(Result::ok);
    for record in records.filter(|record| record.offset >= from) {
        if let Some(key) = record.key {
            let at = record.offset;
            map.insert(key, at).map_err(|_| Full { at })?;
        }
    }
    Ok(())
}

/// The time that a cleaner runs without a pause. The scheduler lets a thread run for several
/// milliseconds, and an actor with something to do would have to wait meanwhile.
struct TimeSlice {
    began: Instant,
}

impl TimeSlice {
    fn begin() -> TimeSlice {
        let began = Instant::now();
        TimeSlice { began }
    }

    /// Pauses if the time is over, and starts the next slice.
    fn pause_if_over(&mut self) {
        if self.began.elapsed() >= SLICE {
            std::thread::sleep(PAUSE);
            *self = TimeSlice::begin();
        }
    }
}

/// Whether a batch was rewritten.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rewritten {
    No,
    Yes,
}

/// The records of a batch that may be compacted. `None` if one of them can't be read.
fn readable(batch: &Batch) -> Option<BatchRecords> {
    let attributes = batch.header().attributes;
    // A transactional batch without a producer has no outcome.
    if attributes.is_control() || attributes.is_transactional() && batch.header().producer_id < 0 {
        return None;
    }
    let records = batch.records(RECORDS_BYTES_MAX).ok()?;
    let all_read = records.iter().all(|record| record.is_ok());
    all_read.then_some(records)
}

/// The result of a compaction.
#[derive(Clone, Debug)]
pub struct CompactionOutcome {
    pub(super) clean_to: Offset,
    pub(super) cancelled: Cancel,
    /// The size of the replaced segments.
    pub bytes_before: u64,
    /// The size of the segments that replaced them.
    pub bytes_after: u64,
}
