//! Reads a log's directory without opening the log, for `klamm log dump` and `klamm log verify`.
//!
//! It writes nothing, so it can run beside a broker. A batch that the broker is just appending may
//! look incomplete.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use super::LogError;
use super::scan::{Check, Step};
use super::segment::{LOG_SUFFIX, OffsetPosition, bases_of, segment_path};
use crate::fs::FileSystem;
use klamm_model::Offset;
use klamm_record::BatchHeader;

/// A batch and its place.
#[derive(Clone, Debug)]
pub struct InspectedBatch {
    /// The segment's file.
    pub file: PathBuf,
    /// The position in the file.
    pub position: u64,
    /// The decoded header.
    pub header: BatchHeader,
    /// The whole batch, including the header.
    pub bytes: Vec<u8>,
}

/// The first data that differs from what is expected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadBytes {
    /// The segment's file.
    pub file: PathBuf,
    /// The position in the file.
    pub position: u64,
    /// The offset that should be at this position.
    pub offset: Offset,
    /// The difference from what is expected.
    pub reason: String,
}

/// Calls `each` with all batches of the log in `dir`, in the order of their offsets, after checking
/// them. Stops when `each` breaks, or at the first damage, which it returns.
pub fn inspect(
    fs: &dyn FileSystem,
    dir: &Path,
    mut each: impl FnMut(InspectedBatch) -> ControlFlow<()>,
) -> Result<Option<BadBytes>, LogError> {
    let names = fs.list(dir).map_err(LogError::storage("list", dir))?;
    let segments = bases_of(&names, LOG_SUFFIX);
    let mut expected = segments.first().copied();
    for base in segments {
        let path = segment_path(dir, base, LOG_SUFFIX);
        let bad = |position, offset, reason| {
            Ok(Some(BadBytes {
                file: path.clone(),
                position,
                offset,
                reason,
            }))
        };
        // An interrupted compaction has merged this segment into the previous one.
        if expected.is_some_and(|e| base < e) {
            continue;
        }
        if let Some(offset) = expected.filter(|e| *e != base) {
            return bad(0, offset, format!("the segment starts with offset {base}"));
        }
        let failed = |e| LogError::storage("read", &path)(e);
        let file = fs.open_read_only(&path).map_err(failed)?;
        let size = file.len().map_err(failed)?;
        let mut scanner = OffsetPosition::of_segment(base).scanner(&*file, size, Check::Checksums);
        loop {
            match scanner.next().map_err(failed)? {
                Step::Batch { position, header } => {
                    let batch = InspectedBatch {
                        file: path.clone(),
                        position,
                        header,
                        bytes: scanner.batch(position, &header).map_err(failed)?,
                    };
                    if each(batch).is_break() {
                        return Ok(None);
                    }
                }
                Step::End | Step::Zeros => break,
                Step::Bad { position, reason } => return bad(position, scanner.expected(), reason),
            }
        }
        expected = Some(scanner.expected());
    }
    Ok(None)
}
