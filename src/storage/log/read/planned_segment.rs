//! A segment as it was when a read was planned, and what its batches must look like.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::super::direct::DirectFile;
use super::super::epochs::LeaderEpochs;
use super::super::scan::{Check, check_header};
use super::super::segment::{LOG_SUFFIX, OffsetPosition, segment_path};
use crate::fs::File;
use klamm_model::Offset;
use klamm_record::BatchHeader;

#[derive(Clone, Debug)]
pub(super) struct PlannedSegment {
    pub file: Arc<dyn File>,
    /// The same file, while it is written directly.
    pub direct: Option<Arc<DirectFile>>,
    pub dir: Arc<Path>,
    pub base: Offset,
    /// The offset where the next segment starts.
    pub end: Offset,
    /// The size of its batches together.
    pub size: u64,
    pub epochs: LeaderEpochs,
}

impl PlannedSegment {
    pub fn check_place(&self, bytes: &[u8], at: OffsetPosition) -> Result<BatchHeader, String> {
        let header = BatchHeader::decode(bytes).map_err(|e| e.to_string())?;
        check_header(&header, at.offset, self.size - at.position)?;
        // Otherwise a reader would wait for an offset that doesn't exist.
        if header.next_offset() > self.end {
            let (next, end) = (header.next_offset(), self.end);
            return Err(format!(
                "the batch ends at offset {next}, but its segment ends at {end}"
            ));
        }
        Ok(header)
    }

    pub fn check_content(
        &self,
        header: &BatchHeader,
        bytes: &[u8],
        check: Check,
    ) -> Result<(), String> {
        if check == Check::Checksums {
            header.check_crc(bytes).map_err(|e| e.to_string())?;
        }
        self.check_epoch(header)
    }

    pub fn check_epoch(&self, header: &BatchHeader) -> Result<(), String> {
        match self.epochs.of(header.base_offset) {
            Some(epoch) if epoch != header.leader_epoch => Err(format!(
                "the batch's leader epoch is {}, but should be {epoch}",
                header.leader_epoch
            )),
            _ => Ok(()),
        }
    }

    pub fn path(&self) -> PathBuf {
        segment_path(&self.dir, self.base, LOG_SUFFIX)
    }
}
