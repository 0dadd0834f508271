//! Marker files, which show that a log existed.
//!
//! A log's directory can disappear: its disk isn't mounted, or someone removed it. A broker would
//! then create an empty log, and acknowledged records would be lost silently. So each log has a
//! [`LogMarker`], an empty file in another directory. It is synced before the first record is
//! acknowledged, and after the log's directory and first checkpoint. If the marker exists and the
//! directory doesn't, the log was lost.
//!
//! Without a marker, the log never acknowledged a record: the partition is new, or a crash
//! interrupted its creation. The log is then created.

use std::io;
use std::path::{Path, PathBuf};

use super::fs::{FileSystem, parent_of, read_if_there};
use super::journal::incomplete_flag;
use super::quarantine::Quarantine;

/// The marker file of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogMarker {
    /// `None` for tools and tests, which need no marker.
    file: Option<PathBuf>,
}

impl LogMarker {
    /// The marker at this path, whether or not the file exists.
    pub fn at(file: PathBuf) -> LogMarker {
        LogMarker { file: Some(file) }
    }

    /// No marker: for tools and tests.
    pub fn none() -> LogMarker {
        LogMarker { file: None }
    }

    /// The file's path, whether or not it exists.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// The file's path, if the file exists.
    pub fn find(&self, fs: &dyn FileSystem) -> io::Result<Option<&Path>> {
        let Some(file) = &self.file else {
            return Ok(None);
        };
        match fs.open_read_only(file) {
            Ok(_) => Ok(Some(file)),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// The quarantine of the marker's data directory. Without a marker, it is in the log's own directory.
    pub(crate) fn quarantine<'a>(&self, fs: &'a dyn FileSystem, log: &Path) -> Quarantine<'a> {
        let markers = self.file.as_deref().map(parent_of);
        Quarantine::of(fs, markers.map_or(log, parent_of))
    }

    /// The file that flags the log as possibly incomplete, if a replay of the journal has left one.
    pub(crate) fn find_incomplete_flag(&self, fs: &dyn FileSystem) -> io::Result<Option<PathBuf>> {
        let Some(file) = &self.file else {
            return Ok(None);
        };
        let flag = incomplete_flag(
            parent_of(parent_of(file)),
            file.file_name().unwrap_or_default(),
        );
        Ok(read_if_there(fs, &flag)?.map(|_| flag))
    }

    /// Whether the file has still to be written. `false` for [`Self::none`].
    pub fn is_missing(&self, fs: &dyn FileSystem) -> io::Result<bool> {
        Ok(self.file.is_some() && self.find(fs)?.is_none())
    }

    /// Creates the file and syncs it. Its directory must exist.
    pub fn write(&self, fs: &dyn FileSystem) -> io::Result<()> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        fs.create(file)?;
        fs.sync_dir(parent_of(file))
    }

    /// Removes the file, if it exists, and syncs the removal.
    pub fn remove(&self, fs: &dyn FileSystem) -> io::Result<()> {
        let Some(file) = self.find(fs)? else {
            return Ok(());
        };
        fs.remove(file)?;
        fs.sync_dir(parent_of(file))
    }
}

/// The directory of a log, and the log's marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLocation {
    /// The directory with the log's segments. [`crate::log::Log::open`] creates it.
    pub dir: PathBuf,
    /// Shows whether the log existed before.
    pub marker: LogMarker,
}

impl LogLocation {
    /// Whether the directory exists and isn't empty.
    pub fn has_log(&self, fs: &dyn FileSystem) -> io::Result<bool> {
        Ok(fs.is_dir(&self.dir)? && !fs.list(&self.dir)?.is_empty())
    }

    /// A location without a marker: for tools and tests.
    pub fn unmarked(dir: &Path) -> LogLocation {
        LogLocation {
            dir: dir.to_owned(),
            marker: LogMarker::none(),
        }
    }
}
