//! Removes the files that the last run of a log has left.

use std::path::Path;

use super::super::LogError;
use super::super::segment::{
    LOG_SUFFIX, SNAPSHOT_SUFFIX, SUFFIXES, SealedSegment, remove_if_there, segment_path,
};
use super::Recovery;
use crate::fs::TEMPORARY_SUFFIX;
use klamm_model::Offset;

impl Recovery {
    /// Removes files that were being written or removed when the last run ended.
    pub(super) fn remove_temporary_files(&mut self, names: &[String]) -> Result<(), LogError> {
        for name in names {
            if name.ends_with(&format!(".{TEMPORARY_SUFFIX}")) || name.ends_with(".deleted") {
                self.remove(&self.dir.join(name))?;
            }
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, path: &Path) -> Result<(), LogError> {
        self.names_changed = true;
        remove_if_there(&*self.fs, path).map(drop)
    }

    /// Removes the segments that an interrupted compaction has merged into the previous one: they
    /// start below `end`, where that one ends.
    pub(super) fn remove_merged(
        &mut self,
        later: &mut Vec<Offset>,
        end: Offset,
    ) -> Result<(), LogError> {
        while later.first().is_some_and(|base| *base < end) {
            let base = later.remove(0);
            self.remove_segment(base)?;
            self.remove(&segment_path(&self.dir, base, SNAPSHOT_SUFFIX))?;
        }
        Ok(())
    }

    pub(super) fn remove_segment(&mut self, base: Offset) -> Result<(), LogError> {
        for suffix in SUFFIXES {
            self.remove(&segment_path(&self.dir, base, suffix))?;
        }
        Ok(())
    }

    /// Removes the segments below the log's start, which the last run may not have removed.
    pub(super) fn remove_deleted_segments(
        &mut self,
        segments: &mut Vec<Offset>,
    ) -> Result<(), LogError> {
        let start = self.start;
        while segments.len() > 1 && segments[1] <= start {
            // A merged segment may reach beyond the later ones. Then those are to be removed
            // instead.
            let (base, later) = (segments[0], &segments[1..]);
            let found = SealedSegment::open(&*self.fs, &self.dir, base, later);
            let path = segment_path(&self.dir, base, LOG_SUFFIX);
            let found = found.map_err(LogError::storage("access", &path))?;
            if found.is_ok_and(|sealed| sealed.next > start) {
                break;
            }
            segments.remove(0);
            self.remove_segment(base)?;
        }
        Ok(())
    }
}
