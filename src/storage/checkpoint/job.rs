//! Writes the checkpoints of a log in their order.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use super::{CHECKPOINT_FILE, LogCheckpoint, Segments};
use crate::fs::{FileSystem, RemovedFile, parent_of, read_all, remove_if_there, replace_file};
use crate::lease::Lease;
use crate::log::record_start;
use crate::log_marker::LogMarker;
use klamm_model::{Offset, lock};

/// State shared by the checkpoint jobs of one log. An older checkpoint must not overwrite a newer
/// one, and files are removed only after a checkpoint that doesn't need them is on disk.
#[derive(Debug, Default)]
pub struct CheckpointOrder {
    /// Locked while a checkpoint is written.
    written: Mutex<Written>,
    /// Never locked during I/O.
    removals: Mutex<Vec<Removal>>,
    clean_to: AtomicI64,
}

/// The newest checkpoint that a log has written since it was opened.
#[derive(Debug, Default)]
pub(super) struct Written {
    pub number: u64,
    /// The last job that began to replace the file. If that is another one, what the file has may not be on disk.
    pub begun: u64,
}

impl CheckpointOrder {
    /// For a log whose checkpoint on disk has this [`LogCheckpoint::clean_to`].
    pub(crate) fn new(clean_to: Offset) -> CheckpointOrder {
        CheckpointOrder {
            clean_to: AtomicI64::new(clean_to.0),
            ..CheckpointOrder::default()
        }
    }

    /// The offset below which the log is compacted, by the checkpoint on disk.
    pub(crate) fn clean_to(&self) -> Offset {
        Offset(self.clean_to.load(Ordering::Acquire))
    }
}

/// Files that can be removed once a checkpoint with the log's new start is on disk.
#[derive(Debug)]
struct Removal {
    /// The number of the first checkpoint with the new start.
    number: u64,
    files: Vec<PathBuf>,
    /// Those of `files` that can be rebuilt from the others.
    indexes: Vec<PathBuf>,
}

/// Writes one checkpoint. Run it off the actor's thread, since it waits for two syncs.
#[derive(Clone, Debug)]
pub struct CheckpointJob {
    pub(crate) fs: Arc<dyn FileSystem>,
    pub(crate) dir: PathBuf,
    pub(crate) checkpoint: LogCheckpoint,
    pub(crate) order: Arc<CheckpointOrder>,
    /// Grows with each job of a log.
    pub(crate) number: u64,
    /// The log's marker, if its directory may not be on disk yet. Set until one of the log's jobs has run.
    pub(crate) first: Option<LogMarker>,
    pub(crate) _lease: Lease,
}

impl CheckpointJob {
    /// Writes the checkpoint, unless a newer one was written meanwhile, and syncs it. A log's first
    /// job syncs the name of the directory before: recovery relies on that when it finds a
    /// checkpoint.
    pub fn run(&self) -> io::Result<()> {
        self.write(&mut self.written())
    }

    /// Whether this checkpoint or a newer one is known to be on disk. It doesn't wait.
    pub fn is_done(&self) -> bool {
        self.order
            .written
            .try_lock()
            .is_ok_and(|it| it.number >= self.number)
    }

    /// Counts the job as done if the same checkpoint is on disk already. It then doesn't sync the directory either.
    pub(crate) fn skip_if_unchanged(&self) {
        let mut written = self.written();
        let is_same = |bytes: Vec<u8>| bytes == self.checkpoint.encode().as_bytes();
        let may_skip = written.begun == written.number
            && (1..self.number).contains(&written.number)
            && self.first.is_none();
        if may_skip && read_all(&*self.fs, &self.path()).is_ok_and(is_same) {
            written.number = self.number;
        }
    }

    /// Schedules the removal of files that lie below the log's new start, after this checkpoint is
    /// on disk. `indexes` are those of `files` that can be rebuilt from the others.
    pub fn remove_after_write(&self, files: Vec<PathBuf>, indexes: Vec<PathBuf>) {
        self.removals().push(Removal {
            number: self.number,
            files,
            indexes,
        });
    }

    /// Whether files are still to be removed.
    pub fn has_removals(&self) -> bool {
        !self.removals().is_empty()
    }

    /// Writes the checkpoint, then removes the files that the log no longer needs, including those
    /// of failed attempts. The indexes go first, because a full disk may have no space for the
    /// checkpoint either. Returns the removed files, whose disk space is still to be freed.
    pub fn run_and_remove(&self) -> Result<Vec<RemovedFile>, (PathBuf, io::Error)> {
        let mut written = self.written();
        let indexes = Vec::from_iter(self.removals().iter().flat_map(|it| it.indexes.clone()));
        drop(self.remove(&indexes)?);
        self.write(&mut written)
            .map_err(|error| (self.path(), error))?;
        let is_due = |removal: &Removal| removal.number <= written.number;
        let due: Vec<_> = self
            .removals()
            .iter()
            .filter(|it| is_due(it))
            .flat_map(|it| it.files.clone())
            .collect();
        let removed = self.remove(&due)?;
        self.removals().retain(|removal| !is_due(removal));
        Ok(removed)
    }

    fn remove(&self, files: &[PathBuf]) -> Result<Vec<RemovedFile>, (PathBuf, io::Error)> {
        let mut removed = Vec::new();
        for file in files {
            let file_removed = remove_if_there(&*self.fs, file);
            removed.extend(file_removed.map_err(|error| (file.clone(), error))?);
        }
        Ok(removed)
    }

    pub(super) fn written(&self) -> MutexGuard<'_, Written> {
        lock(&self.order.written)
    }

    fn removals(&self) -> MutexGuard<'_, Vec<Removal>> {
        lock(&self.order.removals)
    }

    fn write(&self, written: &mut Written) -> io::Result<()> {
        if written.number >= self.number {
            return Ok(());
        }
        written.begun = self.number;
        if self.first.is_some() {
            self.fs.sync_dir(parent_of(&self.dir))?;
        }
        let text = self.checkpoint.encode();
        replace_file(&*self.fs, &self.path(), text.as_bytes())?;
        if let Some(marker) = &self.first {
            marker.write(&*self.fs)?;
        }
        self.finish(written)
    }

    /// The last step, after the checkpoint and the marker are on disk.
    pub(super) fn finish(&self, written: &mut Written) -> io::Result<()> {
        (self.order.clean_to).store(self.checkpoint.clean_to.0, Ordering::Release);
        if self.checkpoint.segments == Segments::Current {
            record_start(&*self.fs, &self.dir, self.checkpoint.start_offset)?;
        }
        written.number = self.number;
        if self.checkpoint.segments == Segments::Stale {
            // A reset removes all files, and new ones may get the same names.
            self.removals().clear();
        }
        Ok(())
    }

    /// The path of the checkpoint file.
    pub fn path(&self) -> PathBuf {
        self.dir.join(CHECKPOINT_FILE)
    }
}
