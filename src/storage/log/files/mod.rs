//! Verifies, reads and repairs a log by its files, whether it is open, closed or too damaged to open (ADR 0055).
//!
//! - `walk` lists the valid batches and the gaps between them. Everything else is built on it.
//! - `fill` decides which batches of other replicas belong into a gap, and stages them as a patch.
//! - `patch` puts patches in place. Only this needs the log to be closed.
//! - `fingerprint` compares replicas.

mod fill;
mod fingerprint;
mod patch;
mod walk;

use std::fmt;
use std::io;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

pub use self::fill::Source;
pub use self::fingerprint::Fingerprints;
pub use self::patch::Patch;

use self::fill::Compacted;
use self::walk::{Found, Listing};
use super::LogError;
use super::salvage::Reads;
use super::segment::{LOG_SUFFIX, segment_path};
use crate::fs::FileSystem;
use crate::log_marker::LogLocation;
use klamm_model::{LeaderEpoch, Offset};

/// The size of an excerpt, unless its only batch is larger.
const EXCERPT_BYTES_MAX: usize = 512 << 10;
/// The most that is read by one [`LogFiles::scan`].
const SCAN_BYTES_MAX: u64 = 8 << 20;
const SCAN_BATCHES_MAX: usize = 10_000;
/// Further gaps are left to the next survey.
const GAPS_MAX: usize = 1_000;

/// What the node knows of a log beyond its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Known {
    /// It has these offsets. Anything after them may be just being written.
    Offsets(Range<Offset>),
    /// It isn't open, and its partition has this leader epoch.
    Epoch(LeaderEpoch),
}

/// Offsets whose batches are damaged or missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Empty if there is only garbage between two segments.
    pub offsets: Range<Offset>,
    /// Whether a power loss may have left it, so that nobody ever had these records on disk.
    pub may_be_torn: bool,
    segment: Offset,
    position: u64,
    next: After,
    /// The leader epochs of the valid batches around it.
    epoch_before: Option<LeaderEpoch>,
    epoch_after: Option<LeaderEpoch>,
}

/// What follows a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum After {
    /// A valid batch at this position of the same segment.
    Batch(u64),
    /// Another segment, or the known end of the log.
    SegmentEnd,
    /// Nothing. The gap reaches into the log's last batch, whose end isn't known.
    Unknown,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { start, end } = self.offsets;
        match end - start {
            ..=0 => write!(f, "there are stray bytes before offset {start}")?,
            1 => write!(f, "offset {start} is damaged or missing")?,
            _ => write!(f, "offsets {start} to {} are damaged or missing", end + -1)?,
        }
        write!(
            f,
            " (byte {} of {:020}.{LOG_SUFFIX})",
            self.position, self.segment.0
        )
    }
}

/// The result of reading a whole log from the disk.
#[derive(Debug)]
pub struct Survey {
    /// The damaged ranges, in the order of their offsets.
    pub gaps: Vec<Gap>,
    /// Whether the checkpoint is damaged or missing. Opening the log writes it again.
    pub lacks_checkpoint: bool,
    /// The high watermark in the checkpoint.
    pub committed_to: Offset,
    /// Where the last valid batch ends.
    pub valid_end: Offset,
    compacted: Compacted,
    incomplete_flag: Option<PathBuf>,
}

impl Survey {
    /// What is wrong with the log, if anything.
    pub fn flaw(&self) -> Option<String> {
        let flag = self.incomplete_flag.clone();
        let incomplete = flag.map(|flag| LogError::Incomplete { flag }.to_string());
        incomplete.or_else(|| flaw(self.gaps.first(), self.lacks_checkpoint))
    }
}

fn flaw(gap: Option<&Gap>, lacks_checkpoint: bool) -> Option<String> {
    let checkpoint = || lacks_checkpoint.then(|| "the checkpoint is damaged or missing".into());
    gap.map(Gap::to_string).or_else(checkpoint)
}

/// The result of reading a part of a log from the disk.
#[derive(Debug, Default)]
pub struct Scan {
    /// Where to continue. `None` at the end of the log.
    pub next: Option<Offset>,
    /// The size of the valid batches.
    pub bytes: u64,
    /// The fingerprints of the valid, committed batches.
    pub fingerprints: Fingerprints,
    /// The first thing that is wrong.
    pub flaw: Option<String>,
}

/// What a replica has for the gap of another one.
#[derive(Clone, Debug)]
pub struct Excerpt {
    /// Consecutive valid batches, from the one with the gap's first offset. Empty if it lacks that one.
    pub batches: Bytes,
    /// The leader epoch of its record right after the gap.
    pub epoch_after: Option<LeaderEpoch>,
    /// Its log is compacted at least up to this offset.
    pub clean_to: Offset,
}

/// The files of one log. All methods wait for the disk.
pub struct LogFiles<'a> {
    fs: Arc<dyn FileSystem>,
    location: LogLocation,
    known: Box<dyn Fn() -> Known + 'a>,
}

impl<'a> LogFiles<'a> {
    /// `known` is asked again whenever the log may have changed.
    pub fn new(
        fs: Arc<dyn FileSystem>,
        location: LogLocation,
        known: impl Fn() -> Known + 'a,
    ) -> LogFiles<'a> {
        let known = Box::new(known);
        LogFiles {
            fs,
            location,
            known,
        }
    }

    /// Checks all batches. `pace` gets the size of each, and may pause. Returns `None` if `pace` stops it.
    pub fn survey(
        &self,
        mut pace: impl FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Option<Survey>, LogError> {
        let listing = self.list()?;
        let flag = self.location.marker.find_incomplete_flag(&*self.fs);
        let mut survey = Survey {
            incomplete_flag: flag.map_err(self.failed("access"))?,
            gaps: Vec::new(),
            valid_end: Offset::ZERO,
            lacks_checkpoint: listing.lacks_checkpoint,
            committed_to: (listing.checkpoint.as_ref())
                .map_or(Offset::ZERO, |it| it.high_watermark),
            compacted: Compacted::to(listing.clean_to()),
        };
        let walked = self.walk(listing.start, listing, Reads::Disk, |found| match found {
            Found::Batch { header, .. } => {
                survey.compacted.note(&header);
                survey.valid_end = header.next_offset();
                Ok(pace(header.size() as u64))
            }
            Found::Gap(gap) => {
                if survey.gaps.len() < GAPS_MAX {
                    survey.gaps.push(gap);
                }
                Ok(pace(0))
            }
        })?;
        Ok(walked.is_continue().then_some(survey))
    }

    /// Checks a few megabytes from `from` on. Only batches below `committed_to` get a fingerprint.
    pub fn scan(&self, from: Offset, committed_to: Offset) -> Result<Scan, LogError> {
        let listing = self.list()?;
        let lacks_checkpoint = listing.lacks_checkpoint;
        let (mut scan, mut batches, mut first_gap) = (Scan::default(), 0, None);
        let _ = self.walk(from.max(listing.start), listing, Reads::Disk, |found| {
            match found {
                Found::Batch { header, .. }
                    if scan.bytes >= SCAN_BYTES_MAX || batches >= SCAN_BATCHES_MAX =>
                {
                    scan.next = Some(header.base_offset);
                    return Ok(ControlFlow::Break(()));
                }
                Found::Batch { header, .. } => {
                    batches += 1;
                    scan.bytes += header.size() as u64;
                    if header.next_offset() <= committed_to {
                        scan.fingerprints.push(&header);
                    }
                }
                Found::Gap(gap) => first_gap = first_gap.take().or(Some(gap)),
            }
            Ok(ControlFlow::Continue(()))
        })?;
        scan.flaw = flaw(first_gap.as_ref(), lacks_checkpoint);
        Ok(scan)
    }

    /// The first batches of these offsets, for another replica.
    pub fn excerpt(&self, offsets: Range<Offset>) -> Result<Excerpt, LogError> {
        let listing = self.list()?;
        let (clean_to, mut epoch_after) = (listing.clean_to(), None);
        let _ = self.walk(offsets.end, listing.clone(), Reads::Any, |found| {
            if let Found::Batch { header, .. } = found {
                epoch_after = (header.base_offset <= offsets.end).then_some(header.leader_epoch);
            }
            Ok(ControlFlow::Break(()))
        })?;
        let (mut batches, mut next) = (Vec::new(), offsets.start);
        let _ = self.walk(offsets.start, listing, Reads::Any, |found| {
            let Found::Batch {
                header,
                position,
                file,
            } = found
            else {
                return Ok(ControlFlow::Break(()));
            };
            let is_full = !batches.is_empty() && batches.len() + header.size() > EXCERPT_BYTES_MAX;
            if is_full || header.base_offset > next || next >= offsets.end {
                return Ok(ControlFlow::Break(()));
            }
            batches.extend(file.read(position..position + header.size() as u64)?);
            next = header.next_offset();
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(Excerpt {
            batches: batches.into(),
            epoch_after,
            clean_to,
        })
    }

    /// Drops the segments from the page cache, in case the damage is only there.
    pub fn evict(&self) -> Result<(), LogError> {
        for base in self.list()?.segments {
            let path = segment_path(&self.location.dir, base, LOG_SUFFIX);
            if let Ok(file) = self.fs.open_read_only(&path) {
                file.evict(0..file.len().unwrap_or(0));
            }
        }
        Ok(())
    }

    fn list(&self) -> Result<Listing, LogError> {
        Listing::read(&*self.fs, &self.location, (self.known)()).map_err(self.failed("list"))
    }

    fn failed(&self, operation: &'static str) -> impl FnOnce(io::Error) -> LogError + '_ {
        LogError::storage(operation, &self.location.dir)
    }
}
