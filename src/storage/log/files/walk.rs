//! Walks through a log's files, and past any damage in them.
//!
//! The log may be open. Its owner then appends, and replaces and removes segments meanwhile. So a segment that is missing
//! or ends early counts only if that is still so after the directory was listed again.

use std::io::{self, ErrorKind::NotFound};
use std::ops::ControlFlow::{self, Break, Continue};

use super::super::LogError;
use super::super::epochs::LeaderEpochs;
use super::super::index::{Entry, IndexFile, OffsetEntry};
use super::super::salvage::{Reads, Salvager};
use super::super::segment::{LOG_SUFFIX, OffsetPosition, bases_of, relative, segment_path};
use super::super::start_file::recorded_start;
use super::super::torn::{Invalid, classify};
use super::{After, Gap, Known, LogFiles};
use crate::checkpoint::{LoadedCheckpoint, LogCheckpoint, Segments};
use crate::fs::FileSystem;
use crate::log_marker::LogLocation;
use klamm_model::{LeaderEpoch, Offset};
use klamm_record::BatchHeader;

/// What a log's directory has, and what it should have.
#[derive(Clone)]
pub(super) struct Listing {
    pub segments: Vec<Offset>,
    pub checkpoint: Option<LogCheckpoint>,
    pub lacks_checkpoint: bool,
    pub start: Offset,
    /// The log reaches at least this far.
    end_min: Offset,
    epochs: LeaderEpochs,
    known: Known,
}

impl Listing {
    pub fn read(fs: &dyn FileSystem, location: &LogLocation, known: Known) -> io::Result<Listing> {
        // The files are read in the reverse order of their creation, so that a new log doesn't look damaged.
        let is_marked = location.marker.find(fs)?.is_some();
        let (checkpoint, lacks_checkpoint) = match LogCheckpoint::load(fs, &location.dir)? {
            LoadedCheckpoint::Found(checkpoint) => (Some(checkpoint), false),
            LoadedCheckpoint::Missing => (None, is_marked),
            LoadedCheckpoint::Damaged(_) => (None, true),
        };
        let names = match fs.list(&location.dir) {
            Err(error) if error.kind() == NotFound => Vec::new(),
            names => names?,
        };
        let (mut segments, recorded) = (bases_of(&names, LOG_SUFFIX), recorded_start(&names));
        let first = segments.first().copied().unwrap_or(Offset::ZERO);
        let (start, end_min) = match (&checkpoint, &known) {
            (Some(it), _) if it.segments == Segments::Stale => {
                segments.clear();
                (it.start_offset, it.start_offset)
            }
            (Some(it), Known::Offsets(known)) => (it.start_offset.max(known.start), known.end),
            (Some(it), Known::Epoch(_)) => (it.start_offset.max(recorded), it.recovery_point),
            (None, Known::Offsets(known)) => (known.start, known.end),
            (None, Known::Epoch(_)) => (recorded, first),
        };
        let epochs = checkpoint.as_ref().map(|it| it.epochs.clone());
        let epochs = LeaderEpochs::new(epochs.unwrap_or_default());
        Ok(Listing {
            segments,
            checkpoint,
            lacks_checkpoint,
            start,
            end_min,
            epochs,
            known,
        })
    }

    pub fn clean_to(&self) -> Offset {
        self.checkpoint
            .as_ref()
            .map_or(Offset::ZERO, |it| it.clean_to)
    }

    /// The leader epoch of an offset, if the checkpoint covers it.
    pub fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        let is_covered = offset < self.checkpoint.as_ref()?.recovery_point;
        self.epochs.of(offset).filter(|_| is_covered)
    }

    fn is_past_end(&self, offset: Offset) -> bool {
        matches!(&self.known, Known::Offsets(known) if offset >= known.end)
    }

    /// Whether a batch has the right epoch, as far as one can tell. The checksum doesn't cover it.
    fn has_right_epoch(&self, batch: &BatchHeader, before: Option<LeaderEpoch>) -> bool {
        let epoch = batch.leader_epoch;
        match (self.epoch_of(batch.base_offset), &self.known) {
            (Some(expected), _) => epoch == expected,
            (None, Known::Epoch(newest)) if !(LeaderEpoch::NONE..=*newest).contains(&epoch) => {
                false
            }
            (None, _) => before <= Some(epoch),
        }
    }

    /// The first segment after `segment` that continues at `offset` or later. Others are left over from a compaction.
    fn segment_after(&self, segment: Offset, offset: Offset) -> Option<Offset> {
        let at = self
            .segments
            .partition_point(|it| *it <= segment || *it < offset);
        self.segments.get(at).copied()
    }
}

pub(super) enum Found<'a, 'f> {
    Batch {
        header: BatchHeader,
        position: u64,
        file: &'a mut Salvager<'f>,
    },
    Gap(Gap),
}

type Visited = io::Result<ControlFlow<()>>;

enum Stop {
    ByVisitor,
    ListAgain,
}

struct Walk<'a, V> {
    files: &'a LogFiles<'a>,
    listing: Listing,
    reads: Reads,
    visit: V,
    /// Anything that ends here or earlier isn't visited.
    from: Offset,
    /// The leader epoch of the last valid batch.
    epoch: Option<LeaderEpoch>,
    /// The start of the gap for which the directory was last listed again.
    suspect: Option<Offset>,
}

impl LogFiles<'_> {
    /// Visits the batches and gaps in order, starting with the one that has `from`.
    pub(super) fn walk(
        &self,
        from: Offset,
        listing: Listing,
        reads: Reads,
        visit: impl FnMut(Found<'_, '_>) -> Visited,
    ) -> Result<ControlFlow<()>, LogError> {
        let mut walk = Walk {
            files: self,
            listing,
            reads,
            visit,
            from,
            epoch: None,
            suspect: None,
        };
        loop {
            match walk.segments().map_err(self.failed("read"))? {
                Continue(()) => return Ok(Continue(())),
                Break(Stop::ByVisitor) => return Ok(Break(())),
                Break(Stop::ListAgain) => (walk.listing, walk.epoch) = (self.list()?, None),
            }
        }
    }
}

impl<V: FnMut(Found<'_, '_>) -> Visited> Walk<'_, V> {
    fn segments(&mut self) -> io::Result<ControlFlow<Stop>> {
        let Listing {
            segments, start, ..
        } = &self.listing;
        // Start before `from`, since a gap needs the previous batch's epoch.
        let before = segments.iter().rfind(|base| **base < self.from).copied();
        let first = segments.first().map_or(*start, |first| *first.min(start));
        let mut next = Some(before.unwrap_or(first));
        while let Some(base) = next.filter(|base| !self.listing.is_past_end(*base)) {
            match self.segment(base)? {
                Continue(end) => next = self.listing.segment_after(base, end),
                Break(stop) => return Ok(Break(stop)),
            }
        }
        Ok(Continue(()))
    }

    /// Visits one segment, and returns the offset after its last valid batch.
    fn segment(&mut self, base: Offset) -> io::Result<ControlFlow<Stop, Offset>> {
        let path = segment_path(&self.files.location.dir, base, LOG_SUFFIX);
        let is_listed = self.listing.segments.binary_search(&base).is_ok();
        let file = match self.files.fs.open_read_only(&path) {
            Ok(file) if is_listed => file,
            Err(error) if error.kind() != NotFound => return Err(error),
            _ => {
                return self.end_segment(
                    self.gap(base, OffsetPosition::of_segment(base)),
                    Rest::Nothing,
                );
            }
        };
        let mut file = Salvager::new(&*file, self.reads)?;
        let mut at = self.seek(base, &mut file)?;
        // The gap that would start with the previous batch.
        let mut previous: Option<Gap> = None;
        while !self.listing.is_past_end(at.offset) {
            let (mut gap, batch) = (self.gap(base, at), file.batch(at)?);
            if let Some(header) = batch.filter(|it| self.listing.has_right_epoch(it, self.epoch)) {
                if self
                    .report_batch(header, at.position, &mut file)?
                    .is_break()
                {
                    return Ok(Break(Stop::ByVisitor));
                }
                previous = Some(gap);
                (at.offset, at.position) =
                    (header.next_offset(), at.position + header.size() as u64);
                continue;
            }
            // If the epoch falls, either of the two batches may be the wrong one.
            let falls = batch.is_some_and(|it| Some(it.leader_epoch) < self.epoch);
            let is_suspect = |it: &Gap| falls && self.listing.epoch_of(it.offsets.start).is_none();
            gap = previous.take().filter(is_suspect).unwrap_or(gap);
            self.epoch = gap.epoch_before;
            if file.has_only_zeros_from(at.position)? {
                return self.end_segment(gap, Rest::Nothing);
            }
            gap.may_be_torn =
                gap.may_be_torn && batch.is_none() && classify(&mut file, at)? != Invalid::Damage;
            let Some(next) = file.next_valid(at)? else {
                return self.end_segment(gap, Rest::InvalidTo(at.offset + 1));
            };
            (gap.offsets.end, gap.next) = (next.offset, After::Batch(next.position));
            gap.epoch_after = file.header(next.position)?.map(|it| it.leader_epoch);
            if let Break(stop) = self.report_gap(gap)? {
                return Ok(Break(stop));
            }
            at = next;
        }
        Ok(Continue(at.offset))
    }

    /// A valid batch before `from` by the index, or else the segment's start.
    fn seek(&self, base: Offset, file: &mut Salvager<'_>) -> io::Result<OffsetPosition> {
        let path = segment_path(&self.files.location.dir, base, OffsetEntry::SUFFIX);
        let mut above = self.from;
        while above > base {
            let index = IndexFile::open::<OffsetEntry>(&*self.files.fs, &path);
            let entry = index.and_then(|it| it.lookup::<OffsetEntry>(relative(base, above + -1)));
            let indexed = OffsetPosition::from_entry(base, entry);
            if file.batch(indexed)?.is_some() {
                return Ok(indexed);
            }
            above = indexed.offset;
        }
        Ok(OffsetPosition::of_segment(base))
    }

    /// An empty gap at this place.
    fn gap(&self, segment: Offset, at: OffsetPosition) -> Gap {
        Gap {
            offsets: at.offset..at.offset,
            may_be_torn: at.offset >= self.listing.end_min && !self.listing.lacks_checkpoint,
            segment,
            position: at.position,
            next: After::SegmentEnd,
            epoch_before: self.epoch,
            epoch_after: None,
        }
    }

    /// Reports what is missing after a segment's last valid batch, where `gap` starts.
    fn end_segment(&mut self, mut gap: Gap, rest: Rest) -> io::Result<ControlFlow<Stop, Offset>> {
        let end = gap.offsets.start;
        match (self.listing.segment_after(gap.segment, end), rest) {
            (Some(next), Rest::Nothing) if next == end => return Ok(Continue(end)),
            (Some(next), _) => {
                (gap.offsets.end, gap.epoch_after) = (next, self.first_epoch_of(next))
            }
            (None, _) if end < self.listing.end_min => gap.offsets.end = self.listing.end_min,
            (None, Rest::InvalidTo(to)) if !gap.may_be_torn => {
                (gap.offsets.end, gap.next) = (to, After::Unknown)
            }
            (None, _) => return Ok(Continue(end)),
        }
        Ok(self.report_gap(gap)?.map_continue(|()| end))
    }

    fn first_epoch_of(&self, segment: Offset) -> Option<LeaderEpoch> {
        let path = segment_path(&self.files.location.dir, segment, LOG_SUFFIX);
        let file = self.files.fs.open_read_only(&path).ok()?;
        let mut file = Salvager::new(&*file, self.reads).ok()?;
        Some(
            file.batch(OffsetPosition::of_segment(segment))
                .ok()??
                .leader_epoch,
        )
    }

    fn report_batch(
        &mut self,
        header: BatchHeader,
        position: u64,
        file: &mut Salvager<'_>,
    ) -> Visited {
        self.epoch = Some(header.leader_epoch);
        if header.next_offset() <= self.from {
            return Ok(Continue(()));
        }
        self.from = header.next_offset();
        (self.visit)(Found::Batch {
            header,
            position,
            file,
        })
    }

    fn report_gap(&mut self, gap: Gap) -> io::Result<ControlFlow<Stop>> {
        let (start, end) = (gap.offsets.start, gap.offsets.end);
        if end <= self.listing.start || (start < self.from && end <= self.from) {
            return Ok(Continue(()));
        }
        if gap.next == After::SegmentEnd && self.suspect < Some(start) {
            self.suspect = Some(start);
            return Ok(Break(Stop::ListAgain));
        }
        self.from = end;
        Ok((self.visit)(Found::Gap(gap))?.map_break(|()| Stop::ByVisitor))
    }
}

/// What a segment has after its last valid batch.
enum Rest {
    /// At most zeros.
    Nothing,
    /// Bytes that should reach at least this offset.
    InvalidTo(Offset),
}
