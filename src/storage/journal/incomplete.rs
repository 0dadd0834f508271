//! Flags the logs that may lack their last records, because the journal couldn't restore them.
//!
//! A flag is an empty file, `<data>/journal/<topic id>-<partition>.incomplete`. A log with other replicas removes it when it
//! is opened. Any other log stays offline until an operator does.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::JOURNAL_DIR;
use crate::data_dir::{storage, DataDirError, Registration, LOGS_DIR};
use crate::fs::FileSystem;
use crate::replica_table::{self, TABLE_FILE};

/// The path of the flag for the log whose directory has this name.
pub(crate) fn incomplete_flag(data_dir: &Path, log: &OsStr) -> PathBuf {
    data_dir
        .join(JOURNAL_DIR)
        .join(log)
        .with_extension("incomplete")
}

/// The flags of all logs that were awake. The checkpoint of a sleeping log shows whether it lacks anything.
pub(super) fn flags_of_awake_logs(
    fs: &dyn FileSystem,
    data_dir: &Path,
) -> Result<Vec<PathBuf>, DataDirError> {
    let (table, logs) = (data_dir.join(TABLE_FILE), data_dir.join(LOGS_DIR));
    let asleep = Registration::read(fs, data_dir)?
        .and_then(|run| replica_table::read(fs, &table, run.broker_epoch))
        .unwrap_or_default();
    let mut names = fs.list(&logs).map_err(storage("list", &logs))?;
    names.retain(|name| name.parse().is_ok_and(|id| !asleep.contains_key(&id)));
    Ok(names
        .iter()
        .map(|name| incomplete_flag(data_dir, name.as_ref()))
        .collect())
}
