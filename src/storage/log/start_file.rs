//! A second copy of the log's start offset, so that a lost or rolled-back checkpoint doesn't bring deleted records back.
//!
//! It is the name of an empty file, `<offset>.start`, which is created after the first checkpoint with that start.

use std::io;
use std::path::Path;

use super::segment::{bases_of, segment_path};
use crate::fs::{FileSystem, remove_if_there};
use klamm_model::Offset;

pub(super) const START_SUFFIX: &str = "start";

/// The start offset that the names in a log's directory record, or else 0.
pub(super) fn recorded_start(names: &[String]) -> Offset {
    bases_of(names, START_SUFFIX).pop().unwrap_or(Offset::ZERO)
}

/// Records the start offset durably, unless that was done before.
pub(crate) fn record_start(fs: &dyn FileSystem, dir: &Path, start: Offset) -> io::Result<()> {
    let path = |offset| segment_path(dir, offset, START_SUFFIX);
    if start == Offset::ZERO || fs.open_read_only(&path(start)).is_ok() {
        return Ok(());
    }
    let earlier = bases_of(&fs.list(dir)?, START_SUFFIX);
    fs.create(&path(start))?;
    fs.sync_dir(dir)?;
    for offset in earlier.into_iter().filter(|it| *it != start) {
        remove_if_there(fs, &path(offset))?;
    }
    Ok(())
}
