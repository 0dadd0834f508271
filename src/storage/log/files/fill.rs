//! Fills the gaps of a log with batches of other replicas.
//!
//! **Identity.** A leader writes each offset once in its epoch, so offset and epoch identify a record. And two logs with
//! the same record have the same records before it.
//!
//! **Compaction.** Replicas compact at different times. A mixture of two logs must never have a record without the
//! tombstone or marker that refers to it (ADR 0016). Where that isn't certain, the gap stays.

use std::io;
use std::ops::Range;

use bytes::Bytes;

use super::super::LogError;
use super::super::salvage::{Reads, Salvager};
use super::super::segment::{LOG_SUFFIX, segment_path};
use super::walk::Listing;
use super::{After, Excerpt, LogFiles, Patch, Survey};
use klamm_model::Offset;
use klamm_record::{Batch, BatchHeader, EmptyBatch, ProducerStamp, Removed};

/// The size of the segments that replace missing ones.
const SEGMENT_BYTES: u64 = 1 << 30;

/// Another replica.
pub trait Source {
    /// Its [`LogFiles::excerpt`]. `None` if it doesn't answer.
    fn excerpt(&mut self, offsets: Range<Offset>) -> Option<Excerpt>;

    /// Whether it has failed to answer, and may still do so later.
    fn is_awaited(&self) -> bool;

    /// Whether it has answered, and is known to have all committed records from this offset on.
    fn is_complete_from(&self, offset: Offset) -> bool;
}

impl Survey {
    /// Whether the log may be cut at a hole that [`LogFiles::fill`] couldn't fill from these sources. A zeroed sector
    /// looks like a torn write, so a replica that is down may have the only copy of committed records.
    pub fn may_cut(&self, sources: &[impl Source]) -> bool {
        let Some(hole) = self.gaps.iter().find(|it| it.may_be_torn) else {
            return false;
        };
        !sources.iter().any(Source::is_awaited)
            || sources
                .iter()
                .any(|it| it.is_complete_from(hole.offsets.start))
    }
}

/// What compaction has done to a log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compacted {
    /// No record below it is superseded by another one below it.
    clean_to: Offset,
    /// The highest `clean_to` of the logs that its batches come from.
    cleanest_to: Offset,
    /// The end of the last batch that may have lost a tombstone or a marker.
    lacks_deletions_to: Offset,
    first_transactional: Option<Offset>,
    /// Whether anything shows that the log was ever compacted.
    has_traces: bool,
}

impl Compacted {
    pub fn to(clean_to: Offset) -> Compacted {
        Compacted {
            clean_to,
            cleanest_to: clean_to,
            lacks_deletions_to: Offset::ZERO,
            first_transactional: None,
            has_traces: clean_to > Offset::ZERO,
        }
    }

    pub fn note(&mut self, batch: &BatchHeader) {
        self.has_traces |= is_compacted(batch);
        if batch.may_lack_deletions() {
            self.lacks_deletions_to = self.lacks_deletions_to.max(batch.next_offset());
        }
        if needs_marker(batch)
            && self
                .first_transactional
                .is_none_or(|it| batch.base_offset < it)
        {
            self.first_transactional = Some(batch.base_offset);
        }
    }

    /// Whether the log can take this batch of another one, which is clean up to `theirs`.
    ///
    /// The records of a tombstone are gone from each log that is clean beyond it. Those of a commit marker are
    /// superseded by any later ones, so they are only known to be gone from a log that is at least as clean.
    fn admits(&self, batch: &BatchHeader, theirs: Offset) -> bool {
        let (ours, end) = (self.clean_to, batch.next_offset());
        let may_need_marker = self.first_transactional.is_some_and(|it| it < end);
        let ours_are_gone = ours >= end && (!may_need_marker || (end..=ours).contains(&theirs));
        let lacked = self.lacks_deletions_to;
        let theirs_are_gone = theirs >= lacked
            && (!needs_marker(batch) || (lacked..=theirs).contains(&self.cleanest_to));
        (!batch.may_lack_deletions() || ours_are_gone)
            && (batch.record_count == 0 || lacked <= end || theirs_are_gone)
    }
}

pub(super) fn is_compacted(batch: &BatchHeader) -> bool {
    batch.record_count <= batch.last_offset_delta || batch.attributes.has_delete_horizon()
}

fn needs_marker(batch: &BatchHeader) -> bool {
    batch.attributes.is_transactional() && !batch.attributes.is_control()
}

/// The filling of one gap.
struct Filling<'a> {
    listing: &'a Listing,
    /// The damaged segment, if it exists.
    remains: Option<Salvager<'a>>,
    compacted: Compacted,
    patch: Patch,
}

impl LogFiles<'_> {
    /// Stages patches for the gaps that the sources can fill between them. The log doesn't change yet.
    pub fn fill(
        &self,
        survey: &Survey,
        sources: &mut [impl Source],
    ) -> Result<Vec<Patch>, LogError> {
        let (listing, mut compacted) = (self.list()?, survey.compacted);
        let mut patches = Vec::new();
        for gap in &survey.gaps {
            let path = segment_path(&self.location.dir, gap.segment, LOG_SUFFIX);
            let file = self.fs.open_read_only(&path).ok();
            let mut filling = Filling {
                listing: &listing,
                remains: file
                    .as_deref()
                    .and_then(|it| Salvager::new(it, Reads::Disk).ok()),
                compacted,
                patch: Patch::new(self, gap.clone(), survey.compacted.clean_to),
            };
            filling
                .ask(sources)
                .map_err(self.failed("stage a repair in"))?;
            if filling.is_usable() {
                compacted = filling.compacted;
                filling.patch.clean_to = compacted.clean_to;
                patches.push(filling.patch);
            }
        }
        Ok(patches)
    }
}

impl Filling<'_> {
    /// Asks each source for as long as it helps, until none does.
    fn ask(&mut self, sources: &mut [impl Source]) -> io::Result<()> {
        let (mut turn, mut useless) = (0, 0);
        while useless < sources.len() && !self.is_complete() {
            let missing = self.patch.offsets.end..self.patch.gap.offsets.end;
            if let Some(excerpt) = sources[turn].excerpt(missing.clone()) {
                self.take(&excerpt)?;
            }
            (turn, useless) = match self.patch.offsets.end > missing.start {
                true => (turn, 0),
                false => ((turn + 1) % sources.len(), useless + 1),
            };
        }
        Ok(())
    }

    fn is_complete(&self) -> bool {
        let Patch {
            gap,
            offsets,
            bytes,
            ..
        } = &self.patch;
        offsets.end >= gap.offsets.end || (gap.next == After::SegmentEnd && *bytes >= SEGMENT_BYTES)
    }

    fn is_usable(&self) -> bool {
        let Patch { gap, bytes, .. } = &self.patch;
        match gap.next {
            // Without compaction, another size means that the next batch is really a record's value.
            After::Batch(next) => {
                self.is_complete() && (gap.position + bytes == next || self.compacted.has_traces)
            }
            After::SegmentEnd => self.is_complete() || *bytes > 0,
            After::Unknown => self.is_complete(),
        }
    }

    /// Stages the excerpt's batches as far as they belong into the gap.
    fn take(&mut self, excerpt: &Excerpt) -> io::Result<()> {
        let (mut rest, mut taken) = (excerpt.batches.clone(), Vec::new());
        while let Some(batch) = split_batch(&mut rest).and_then(|it| self.fit(it)) {
            let header = batch.header();
            let position = self.patch.gap.position + self.patch.bytes + taken.len() as u64;
            let remains = match &mut self.remains {
                Some(file) => file.read(position..position + header.size() as u64)?,
                None => Vec::new(),
            };
            if !self.admit(&batch, &remains, excerpt) {
                break;
            }
            self.compacted.note(header);
            self.patch.changes_header |=
                BatchHeader::decode(&remains).is_ok_and(|it| it != *header);
            self.patch.offsets =
                self.patch.offsets.start.min(header.base_offset)..header.next_offset();
            taken.extend_from_slice(batch.bytes());
        }
        self.patch.append(&taken)
    }

    /// The batch, if it has the next missing offsets and no others. An empty one is trimmed to them.
    fn fit(&self, batch: Batch) -> Option<Batch> {
        let (header, gap) = (*batch.header(), &self.patch.gap);
        let (from, to) = (self.patch.offsets.end, gap.offsets.end);
        let is_too_far = header.next_offset() - gap.offsets.start > i32::MAX.into();
        if from >= to || is_too_far || !(header.base_offset..header.next_offset()).contains(&from) {
            return None;
        }
        // A log may start within a batch.
        let is_first =
            from == self.listing.start && self.listing.segments.iter().all(|it| *it > from);
        let starts_right = header.base_offset == from || is_first;
        if starts_right && (header.next_offset() <= to || gap.next == After::Unknown) {
            return Some(batch);
        }
        let trimmed = EmptyBatch {
            base_offset: from,
            last_offset: header.next_offset().min(to) + -1,
            leader_epoch: header.leader_epoch,
            stamp: ProducerStamp::NONE,
        };
        let trimmed = Batch::parse(trimmed.encode_in_place_of(Removed::with(&header)));
        trimmed.ok().filter(|_| header.record_count == 0)
    }

    /// Whether the batch may take the place of these bytes.
    fn admit(&mut self, batch: &Batch, remains: &[u8], excerpt: &Excerpt) -> bool {
        let (header, gap) = (batch.header(), &self.patch.gap);
        let differences = remains.iter().zip(batch.bytes()).filter(|(a, b)| a != b);
        let is_original = remains.len() == header.size() && differences.count() <= 1;
        let epoch = Some(header.leader_epoch);
        let has_same_records = match (self.listing.epoch_of(header.last_offset()), gap.epoch_after)
        {
            (known @ Some(_), _) => epoch == known,
            (None, _) if epoch < gap.epoch_before => false,
            (None, None) => is_original,
            (None, after) => {
                epoch == after || (epoch < after && (is_original || excerpt.epoch_after == after))
            }
        };
        if !has_same_records || is_original {
            return has_same_records;
        }
        let is_admitted = self.compacted.admits(header, excerpt.clean_to);
        if is_admitted && header.may_lack_deletions() {
            self.compacted.cleanest_to = self.compacted.cleanest_to.max(excerpt.clean_to);
        }
        if is_admitted && header.record_count > 0 {
            let theirs = excerpt.clean_to.max(header.base_offset);
            self.compacted.clean_to = self.compacted.clean_to.min(theirs);
        }
        is_admitted
    }
}

fn split_batch(bytes: &mut Bytes) -> Option<Batch> {
    let size = BatchHeader::decode(bytes).ok()?.size();
    Batch::parse(bytes.split_to(size.min(bytes.len()))).ok()
}
