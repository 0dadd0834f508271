//! Flags the logs that may lack their last records, because the journal couldn't restore them.
//!
//! A flag is the file `<data>/journal/<topic id>-<partition>.incomplete`. After a read error it names the journal's files, one on
//! each line. A log with other replicas removes it when it is opened. Any other log stays offline until a later replay of those
//! files succeeds, or an operator removes the flag.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use super::JOURNAL_DIR;
use super::format::FileId;
use crate::data_dir::{DataDirError, LOGS_DIR, Registration, storage};
use crate::fs::{FileSystem, parent_of, read_all, read_if_there, replace_file};
use crate::replica_table::{self, TABLE_FILE};

const EXTENSION: &str = "incomplete";

/// The path of the flag for the log whose directory has this name.
pub(crate) fn incomplete_flag(data_dir: &Path, log: &OsStr) -> PathBuf {
    data_dir
        .join(JOURNAL_DIR)
        .join(log)
        .with_extension(EXTENSION)
}

pub(super) fn flag_of_segment(data_dir: &Path, segment: &Path) -> PathBuf {
    incomplete_flag(data_dir, parent_of(segment).file_name().unwrap_or_default())
}

/// An existing flag stays as it is, since its log still waits for an earlier journal.
pub(super) fn set_flag(fs: &dyn FileSystem, flag: &Path, journal: &[FileId]) -> io::Result<()> {
    if read_if_there(fs, flag)?.is_some() {
        return Ok(());
    }
    let names = Vec::from_iter(journal.iter().map(FileId::to_string));
    replace_file(fs, flag, names.join("\n").as_bytes())
}

/// The flags in the journal's directory, grouped by the files that they name. Empty and damaged ones are left out.
pub(super) fn flags_by_journal(
    fs: &dyn FileSystem,
    dir: &Path,
) -> io::Result<BTreeMap<Vec<FileId>, BTreeSet<PathBuf>>> {
    let mut flags = BTreeMap::<_, BTreeSet<_>>::new();
    for name in fs
        .list(dir)?
        .iter()
        .filter(|name| name.ends_with(EXTENSION))
    {
        let flag = dir.join(name);
        let names = read_all(fs, &flag).unwrap_or_default();
        let journal: Option<Vec<_>> = String::from_utf8_lossy(&names)
            .split('\n')
            .map(FileId::parse)
            .collect();
        if let Some(journal) = journal {
            flags.entry(journal).or_default().insert(flag);
        }
    }
    Ok(flags)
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
