//! Finds records by their timestamps.
//!
//! A lookup may read all headers of a segment and decompress a batch. So the log's owner only plans
//! it, and it runs on another thread.

use std::path::PathBuf;
use std::sync::Arc;

use super::index::TimeEntry;
use super::read::ReadHints;
use super::scan::{Check, RECORDS_BYTES_MAX, Scanner, Step, ends_too_early};
use super::segment::{LOG_SUFFIX, LargestTimestamp, OffsetPosition, SealedSegment, segment_path};
use super::{Log, LogError};
use crate::fs::{File, FileSystem};
use crate::lease::Lease;
use klamm_model::{Offset, Timestamp, TimestampedOffset};
use klamm_record::{Batch, BatchHeader};

/// The record to look for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampQuery {
    /// The first record with this timestamp or a later one, in the order of offsets.
    AtOrAfter(Timestamp),
    /// The record with the largest timestamp, or the first of several (KIP-734).
    Largest,
}

/// A planned lookup. If one of its segments is removed meanwhile, it fails and can be repeated.
#[derive(Debug)]
pub struct TimeLookup {
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    query: TimestampQuery,
    log_start: Offset,
    upper: Offset,
    sealed: Vec<Arc<SealedSegment>>,
    active: Option<ActiveView>,
    hints: Arc<ReadHints>,
    /// Needed because a lookup may rebuild indexes.
    _lease: Lease,
}

/// The active segment when the lookup was planned.
#[derive(Debug)]
struct ActiveView {
    base: Offset,
    /// The end of the log.
    next: Offset,
    size: u64,
    file: Arc<dyn File>,
    largest: Option<LargestTimestamp>,
    /// The time index's entry for the requested timestamp.
    entry: Option<TimeEntry>,
    /// A batch at or before the one that the index names.
    start: OffsetPosition,
}

#[derive(Clone, Copy)]
enum Segment<'a> {
    Sealed(&'a SealedSegment),
    Active(&'a ActiveView),
}

impl Segment<'_> {
    fn base(self) -> Offset {
        match self {
            Segment::Sealed(sealed) => sealed.base,
            Segment::Active(active) => active.base,
        }
    }

    fn next(self) -> Offset {
        match self {
            Segment::Sealed(sealed) => sealed.next,
            Segment::Active(active) => active.next,
        }
    }

    fn size(self) -> u64 {
        match self {
            Segment::Sealed(sealed) => sealed.size,
            Segment::Active(active) => active.size,
        }
    }
}

impl Log {
    /// Plans the lookup of a record below `upper`.
    pub fn plan_lookup(&self, query: TimestampQuery, upper: Offset) -> TimeLookup {
        let upper = upper.min(self.end_offset);
        let log_start = self.start_offset;
        let matters = |sealed: &&Arc<SealedSegment>| sealed.base < upper && sealed.next > log_start;
        let active = self.active.base < upper && self.end_offset > log_start;
        TimeLookup {
            fs: self.fs.clone(),
            dir: self.dir.to_path_buf(),
            query,
            log_start,
            upper,
            sealed: self.sealed.iter().filter(matters).cloned().collect(),
            active: active.then(|| self.view_active(query)),
            hints: self.hints.clone(),
            _lease: self.lease.clone(),
        }
    }

    fn view_active(&self, query: TimestampQuery) -> ActiveView {
        let active = &self.active;
        let entry = match query {
            TimestampQuery::AtOrAfter(at) => active
                .indexer
                .times
                .lookup(TimeEntry::key_before(at))
                .ok()
                .flatten(),
            TimestampQuery::Largest => None,
        };
        let target = match query {
            TimestampQuery::AtOrAfter(_) => {
                entry.map(|e| active.base + i64::from(e.relative_offset))
            }
            TimestampQuery::Largest => active.largest().map(|largest| largest.offset),
        };
        ActiveView {
            base: active.base,
            next: self.end_offset,
            size: active.size,
            file: active.file.clone(),
            largest: active.largest(),
            entry,
            start: active.indexer.start_for(target.unwrap_or(active.base)),
        }
    }
}

impl TimeLookup {
    /// Runs the lookup and waits for the disk. `None` if there is no such record.
    pub fn run(self) -> Result<Option<TimestampedOffset>, LogError> {
        let found = match self.query {
            TimestampQuery::AtOrAfter(at) => self.find_timestamp(at),
            TimestampQuery::Largest => self.find_largest(),
        };
        match found {
            Err(LogError::Corrupt { .. } | LogError::Storage { .. }) if self.hints.is_stale() => {
                Err(LogError::Truncated)
            }
            found => found,
        }
    }

    fn segments(&self) -> impl Iterator<Item = Segment<'_>> {
        let sealed = self.sealed.iter().map(|sealed| Segment::Sealed(sealed));
        sealed.chain(self.active.as_ref().map(Segment::Active))
    }

    fn find_timestamp(&self, at: Timestamp) -> Result<Option<TimestampedOffset>, LogError> {
        for segment in self.segments() {
            if self.largest(segment)?.is_some_and(|l| l.timestamp >= at) {
                let found = self.find_in(segment, at)?;
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }

    fn find_largest(&self) -> Result<Option<TimestampedOffset>, LogError> {
        let mut candidates = Vec::new();
        for segment in self.segments() {
            let largest = match self.is_whole(segment) {
                true => self.largest(segment)?,
                false => self.largest_between(segment)?,
            };
            candidates.extend(largest.map(|largest| (largest, segment)));
        }
        let latest = candidates.iter().map(|(largest, _)| largest.timestamp);
        let Some(latest) = latest.max() else {
            return Ok(None);
        };
        candidates.retain(|(largest, _)| largest.timestamp == latest);
        for (largest, segment) in candidates {
            let start = self.start_for(segment, largest.offset);
            // Among records without timestamps, an empty batch has the same timestamp, but no
            // record.
            if let Search::Found(found) = self.find_from(segment, start, latest, None)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Whether the lookup covers the whole segment.
    fn is_whole(&self, segment: Segment<'_>) -> bool {
        segment.base() >= self.log_start && segment.next() <= self.upper
    }

    fn largest(&self, segment: Segment<'_>) -> Result<Option<LargestTimestamp>, LogError> {
        match segment {
            Segment::Sealed(sealed) => sealed.largest(&self.fs, &self.dir),
            Segment::Active(active) => Ok(active.largest),
        }
    }

    fn start_for(&self, segment: Segment<'_>, offset: Offset) -> OffsetPosition {
        match segment {
            Segment::Sealed(sealed) => sealed.start_for(&self.fs, &self.dir, offset),
            Segment::Active(active) if active.start.offset <= offset => active.start,
            Segment::Active(active) => OffsetPosition::of_segment(active.base),
        }
    }

    fn find_in(
        &self,
        segment: Segment<'_>,
        at: Timestamp,
    ) -> Result<Option<TimestampedOffset>, LogError> {
        let base = segment.base();
        let entry = match segment {
            Segment::Sealed(sealed) => sealed.offset_for_time(&self.fs, &self.dir, at),
            Segment::Active(active) => active.entry,
        };
        let hint = entry.map_or(base, |e| base + i64::from(e.relative_offset));
        let start = match hint > base {
            true => self.start_for(segment, hint),
            false => OffsetPosition::of_segment(base),
        };
        let mut search = self.find_from(segment, start, at, entry)?;
        if let (Search::Nothing, 1..) = (&search, start.position) {
            search = self.find_from(segment, OffsetPosition::of_segment(base), at, None)?;
        }
        match search {
            Search::Found(found) => Ok(Some(found)),
            Search::BeyondUpper | Search::Nothing => Ok(None),
        }
    }

    /// Finds the first record with the timestamp `at` or a later one, from the batch at `start` on.
    /// The index's `entry` is only a hint: if its batch has another timestamp, nothing is found.
    fn find_from(
        &self,
        segment: Segment<'_>,
        start: OffsetPosition,
        at: Timestamp,
        entry: Option<TimeEntry>,
    ) -> Result<Search, LogError> {
        let is_wrong = |header: &BatchHeader| {
            entry.is_some_and(|entry| {
                header.base_offset == segment.base() + i64::from(entry.relative_offset)
                    && header.max_timestamp != entry.timestamp
            })
        };
        let file = self.open(segment)?;
        let mut scan = self.scan(segment, &*file, start);
        while let Some((position, header)) = scan.next()? {
            if start.position != 0 && is_wrong(&header) {
                return Ok(Search::Nothing);
            }
            if header.next_offset() > self.upper {
                return Ok(Search::BeyondUpper);
            }
            if header.max_timestamp >= at && header.last_offset() >= self.log_start {
                let batch = scan.batch(position, &header)?;
                let found = self.of_records(&header, batch, |mut records| {
                    Iterator::find(&mut records, |record| record.timestamp >= at)
                });
                if let Some(found) = found {
                    return Ok(Search::Found(found));
                }
            }
        }
        Ok(Search::Nothing)
    }

    /// The largest timestamp between the log's start and `upper`. Of a batch that contains the
    /// start, only the records from there on count.
    fn largest_between(&self, segment: Segment<'_>) -> Result<Option<LargestTimestamp>, LogError> {
        let mut largest = None;
        let file = self.open(segment)?;
        let mut scan = self.scan(segment, &*file, OffsetPosition::of_segment(segment.base()));
        while let Some((position, mut header)) = scan.next()? {
            if header.next_offset() > self.upper {
                break;
            }
            if header.last_offset() < self.log_start {
                continue;
            }
            if header.base_offset < self.log_start {
                let batch = scan.batch(position, &header)?;
                let latest = self.of_records(&header, batch, |records| {
                    records.map(|record| record.timestamp).max()
                });
                let Some(latest) = latest else {
                    continue;
                };
                header.max_timestamp = latest;
            }
            largest = LargestTimestamp::with(largest, &header);
        }
        Ok(largest)
    }

    fn open(&self, segment: Segment<'_>) -> Result<Arc<dyn File>, LogError> {
        if let Segment::Active(active) = segment {
            return Ok(active.file.clone());
        }
        let path = segment_path(&self.dir, segment.base(), LOG_SUFFIX);
        let file = self.fs.open_read_only(&path);
        file.map_err(LogError::storage("open", &path))
    }

    /// Calls `take` with a batch's records from the log's start on. If they can't be read, the
    /// first offset stands for all of them, since a result that is too low is better than one that
    /// is too high.
    fn of_records<T>(
        &self,
        header: &BatchHeader,
        batch: Vec<u8>,
        take: impl FnOnce(&mut dyn Iterator<Item = TimestampedOffset>) -> T,
    ) -> T {
        let at = |offset, timestamp| TimestampedOffset {
            offset,
            timestamp,
            leader_epoch: header.leader_epoch,
        };
        let records = Batch::parse(batch.into()).and_then(|b| b.records(RECORDS_BYTES_MAX));
        let Ok(records) = records else {
            let first = header.base_offset.max(self.log_start);
            return take(&mut std::iter::once(at(first, header.max_timestamp)));
        };
        let records = records.iter().filter_map(Result::ok);
        let records = records.filter(|record| record.offset >= self.log_start);
        take(&mut records.map(|record| at(record.offset, record.timestamp)))
    }

    fn scan<'a>(
        &self,
        segment: Segment<'_>,
        file: &'a dyn File,
        start: OffsetPosition,
    ) -> SegmentScan<'a> {
        SegmentScan {
            file,
            path: segment_path(&self.dir, segment.base(), LOG_SUFFIX),
            base: segment.base(),
            next: segment.next(),
            size: segment.size(),
            start,
            scanner: start.scanner(file, segment.size(), Check::Headers),
        }
    }
}

/// The result of searching a segment.
enum Search {
    Found(TimestampedOffset),
    /// The record may lie above `upper`.
    BeyondUpper,
    /// There is no such record, or the index was wrong.
    Nothing,
}

/// A scan of a segment's batches up to its end.
struct SegmentScan<'a> {
    file: &'a dyn File,
    path: PathBuf,
    base: Offset,
    next: Offset,
    size: u64,
    start: OffsetPosition,
    scanner: Scanner<'a>,
}

impl SegmentScan<'_> {
    /// The next batch's position and header.
    fn next(&mut self) -> Result<Option<(u64, BatchHeader)>, LogError> {
        loop {
            let step = self.scanner.next();
            let reason = match step.map_err(LogError::storage("read", &self.path))? {
                Step::Batch { position, header } => return Ok(Some((position, header))),
                Step::End | Step::Zeros if self.scanner.expected() == self.next => return Ok(None),
                Step::End | Step::Zeros => ends_too_early(self.next),
                // The index was wrong: the scan starts again at the segment's start.
                Step::Bad { position, .. } if position == self.start.position && position != 0 => {
                    self.start = OffsetPosition::of_segment(self.base);
                    self.scanner = self.start.scanner(self.file, self.size, Check::Headers);
                    continue;
                }
                Step::Bad { reason, .. } => reason,
            };
            let (path, at) = (self.path.clone(), self.scanner.here());
            return Err(LogError::corrupt(path, at, reason));
        }
    }

    /// Reads the whole batch that `next` returned last.
    fn batch(&mut self, position: u64, header: &BatchHeader) -> Result<Vec<u8>, LogError> {
        let batch = self.scanner.batch(position, header);
        batch.map_err(LogError::storage("read", &self.path))
    }
}

#[cfg(test)]
mod tests;
