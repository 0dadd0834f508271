//! Puts staged batches into the gaps of a closed log. No valid batch is ever overwritten, so a crash leaves at worst the
//! same gaps.
//!
//! | The gap | The patch |
//! |---|---|
//! | has the patch's size | is written over it |
//! | has another size, because of compaction | goes into a copy of the segment, which replaces it |
//! | reaches the end of its segment | becomes a segment of its own |
//!
//! Whatever was derived from the old bytes is removed first, and rebuilt when the log is opened.

use std::io::{self, IoSlice};
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::sync::Arc;

use uuid::Uuid;

use super::super::index::{Entry, OffsetEntry, TimeEntry};
use super::super::salvage::Reads;
use super::super::segment::{LOG_SUFFIX, SNAPSHOT_SUFFIX, bases_of, segment_path};
use super::super::{LogError, SEGMENT_BYTES_MAX};
use super::walk::Found;
use super::{After, Gap, LogFiles};
use crate::checkpoint::{CHECKPOINT_FILE, LoadedCheckpoint, LogCheckpoint, Producers};
use crate::fs::reserve::check_room_for_repair;
use crate::fs::{
    FileSystem, TEMPORARY_SUFFIX, copy_range, parent_of, remove_if_there, replace_file,
};
use crate::quarantine::Piece;
use klamm_model::{Offset, Timestamp};

/// Batches for one gap. They are in a temporary file, which is removed when this is dropped.
#[derive(Debug)]
pub struct Patch {
    pub(super) gap: Gap,
    pub(super) offsets: Range<Offset>,
    pub(super) bytes: u64,
    /// How far the log was compacted when it was surveyed, and how far it is with these batches.
    was_clean_to: Offset,
    pub(super) clean_to: Offset,
    /// Whether it replaces a wrong header that a replay would have believed.
    pub(super) changes_header: bool,
    fs: Arc<dyn FileSystem>,
    path: PathBuf,
}

impl Patch {
    pub(super) fn new(files: &LogFiles<'_>, gap: Gap, clean_to: Offset) -> Patch {
        let name = format!("patch-{}.{TEMPORARY_SUFFIX}", Uuid::new_v4());
        Patch {
            offsets: gap.offsets.start..gap.offsets.start,
            gap,
            bytes: 0,
            was_clean_to: clean_to,
            clean_to,
            changes_header: false,
            fs: files.fs.clone(),
            path: files.location.dir.join(name),
        }
    }

    pub(super) fn append(&mut self, batches: &[u8]) -> io::Result<()> {
        let file = match self.bytes {
            _ if batches.is_empty() => return Ok(()),
            0 => self.fs.create(&self.path)?,
            _ => self.fs.open(&self.path)?,
        };
        check_room_for_repair(&*self.fs, &self.path, batches.len() as u64)?;
        file.write_vectored_at(&[IoSlice::new(batches)], self.bytes)?;
        self.bytes += batches.len() as u64;
        file.sync_data()
    }

    fn fits_exactly(&self) -> bool {
        self.gap.next == After::Batch(self.gap.position + self.bytes)
    }

    fn file(&self, segment: Offset, suffix: &str) -> PathBuf {
        segment_path(parent_of(&self.path), segment, suffix)
    }

    fn overwrite(&self) -> io::Result<()> {
        let segment = self.fs.open(&self.file(self.gap.segment, LOG_SUFFIX))?;
        let staged = self.fs.open_read_only(&self.path)?;
        copy_range(&*staged, 0..self.bytes, &*segment, self.gap.position)?;
        segment.sync_data()
    }

    /// `next` is the position of the batch after the gap.
    fn rewrite_segment(&self, next: u64) -> io::Result<()> {
        let (path, position) = (self.file(self.gap.segment, LOG_SUFFIX), self.gap.position);
        let (old, staged) = (
            self.fs.open_read_only(&path)?,
            self.fs.open_read_only(&self.path)?,
        );
        let new_len = position + self.bytes + old.len()?.saturating_sub(next);
        if new_len > SEGMENT_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        check_room_for_repair(&*self.fs, &path, new_len)?;
        let temporary = self.file(self.gap.segment, TEMPORARY_SUFFIX);
        let new = self.fs.create(&temporary)?;
        copy_range(&*old, 0..position, &*new, 0)?;
        copy_range(&*staged, 0..self.bytes, &*new, position)?;
        copy_range(&*old, next..old.len()?, &*new, position + self.bytes)?;
        new.sync_data()?;
        self.fs.rename(&temporary, &path)?;
        self.sync_dir()
    }

    /// The damaged bytes go last: without them, the log might look whole but shorter.
    fn add_segment(&self) -> io::Result<()> {
        if self.bytes > 0 {
            self.fs
                .rename(&self.path, &self.file(self.offsets.start, LOG_SUFFIX))?;
            self.sync_dir()?;
        }
        if self.gap.position == 0 {
            return Ok(());
        }
        let path = self.file(self.gap.segment, LOG_SUFFIX);
        let damaged = self.fs.open(&path)?;
        self.fs.protect_sent_pages(&path, self.gap.position)?;
        damaged.set_len(self.gap.position)?;
        damaged.sync_data()
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.fs.sync_dir(parent_of(&self.path))
    }
}

impl Drop for Patch {
    fn drop(&mut self) {
        // Otherwise it is removed when the log is next opened.
        if let Ok(removed) = self.fs.remove(&self.path) {
            removed.free_at_once();
        }
    }
}

impl LogFiles<'_> {
    /// Applies those patches of one [`LogFiles::fill`] whose gaps haven't changed since, and returns their offsets. The
    /// caller holds the lease of the log, which is closed.
    pub fn apply(&self, patches: Vec<Patch>) -> Result<Vec<Range<Offset>>, LogError> {
        let mut current = Vec::new();
        for patch in patches {
            if self.is_current(&patch)? {
                current.push(patch);
            }
        }
        // Backwards, since a patch may move the later positions of its segment.
        for patch in current.iter().rev() {
            let applied = self
                .remove_derived(patch)
                .and_then(|()| match patch.gap.next {
                    After::Batch(_) if patch.fits_exactly() => patch.overwrite(),
                    After::Batch(next) => patch.rewrite_segment(next),
                    After::SegmentEnd | After::Unknown => self
                        .quarantine_rest(patch)
                        .and_then(|()| patch.add_segment()),
                });
            applied.map_err(self.failed("repair"))?;
        }
        Ok(current.iter().map(|it| it.offsets.clone()).collect())
    }

    fn is_current(&self, patch: &Patch) -> Result<bool, LogError> {
        let listing = self.list()?;
        let is_staged = patch.bytes == 0 || self.fs.open_read_only(&patch.path).is_ok();
        if !is_staged || listing.clean_to() != patch.was_clean_to {
            return Ok(false);
        }
        let (old, mut is_same) = (&patch.gap, false);
        let place = |it: &Gap| (it.segment, it.position, it.offsets.start, it.next);
        let _ = self.walk(old.offsets.start, listing, Reads::Disk, |found| {
            match found {
                // A wrong epoch may show only in the next batch.
                Found::Batch { header, .. } if header.base_offset == old.offsets.start => {
                    return Ok(ControlFlow::Continue(()));
                }
                Found::Batch { .. } => {}
                // At the end of the log, it may have grown.
                Found::Gap(gap) => {
                    is_same = place(&gap) == place(old)
                        && gap.offsets.end >= old.offsets.end
                        && (old.epoch_after.is_none() || gap.epoch_after == old.epoch_after)
                }
            }
            Ok(ControlFlow::Break(()))
        })?;
        Ok(is_same)
    }

    /// Saves the damaged end of a segment if the patch replaces only some of it.
    fn quarantine_rest(&self, patch: &Patch) -> io::Result<()> {
        let (gap, dir) = (&patch.gap, &self.location.dir);
        let file = patch.file(gap.segment, LOG_SUFFIX);
        let len = match self.fs.open_read_only(&file) {
            _ if patch.offsets.end >= gap.offsets.end => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened?.len()?,
        };
        let rest = Piece {
            file,
            bytes: gap.position..len,
            offset: gap.offsets.start,
        };
        let quarantine = self.location.marker.quarantine(&*self.fs, dir);
        quarantine.save(dir, &[rest], Timestamp::now()).map(drop)
    }

    fn remove_derived(&self, patch: &Patch) -> io::Result<()> {
        let (fs, dir) = (&*self.fs, &self.location.dir);
        let is_less_compacted = patch.clean_to < patch.was_clean_to;
        if patch.fits_exactly() && !patch.changes_header && !is_less_compacted {
            return Ok(());
        }
        for suffix in [OffsetEntry::SUFFIX, TimeEntry::SUFFIX] {
            for segment in [patch.gap.segment, patch.offsets.start] {
                remove_if_there(fs, &segment_path(dir, segment, suffix))?;
            }
        }
        // Aborted records may come back. And only `clean_to` told which snapshots compaction has outdated.
        let is_wrong =
            |it: &Offset| is_less_compacted || (patch.changes_header && *it > patch.offsets.start);
        for snapshot in bases_of(&fs.list(dir)?, SNAPSHOT_SUFFIX)
            .into_iter()
            .filter(is_wrong)
        {
            fs.remove(&segment_path(dir, snapshot, SNAPSHOT_SUFFIX))?;
        }
        fs.sync_dir(dir)?;
        let LoadedCheckpoint::Found(mut checkpoint) = LogCheckpoint::load(fs, dir)? else {
            return Ok(());
        };
        checkpoint.clean_to = checkpoint.clean_to.min(patch.clean_to);
        checkpoint
            .largest
            .take_if(|(active, _)| (patch.gap.segment..patch.offsets.end).contains(active));
        if is_less_compacted {
            checkpoint.producers = Producers::Some;
        }
        replace_file(
            fs,
            &dir.join(CHECKPOINT_FILE),
            checkpoint.encode().as_bytes(),
        )
    }
}
