//! Closes a log, so that the next start has nothing to scan.

use std::path::PathBuf;
use std::sync::Arc;

use super::producer_snapshots::remove_superseded;
use super::segment::{SNAPSHOT_SUFFIX, segment_path};
use super::{Log, LogError, SyncJob};
use crate::checkpoint::CheckpointJob;
use crate::fs::{File, FileSystem, replace_unsynced};
use klamm_model::Offset;

/// The last job of a log. It waits for the disk, so it runs on another thread, and many logs are
/// closed in parallel.
#[derive(Debug)]
#[must_use = "the log isn't closed until run() is called"]
pub struct CloseJob {
    fs: Arc<dyn FileSystem>,
    dir: PathBuf,
    active: Arc<dyn File>,
    active_path: PathBuf,
    active_size: u64,
    end: Offset,
    sync: Option<SyncJob>,
    /// The path and content of the producers' snapshot, if there are any.
    snapshot: Option<(PathBuf, Vec<u8>)>,
    checkpoint: CheckpointJob,
}

impl CloseJob {
    /// Releases preallocated space, syncs everything, and writes the producers and the checkpoint.
    pub fn run(self) -> Result<(), LogError> {
        // In this order, since a full disk may need that space.
        self.release_space()?;
        self.persist()
    }

    /// Does the same for [`Log::prepare_close`]. If it fails, the log can continue. Otherwise it must be dropped.
    pub fn run_or_keep_open(self) -> Result<(), LogError> {
        self.persist()?;
        self.release_space()
    }

    /// The last checkpoint, if it may be written before the job runs.
    pub fn ready_checkpoint(&self) -> Option<CheckpointJob> {
        self.sync.is_none().then(|| self.checkpoint.clone())
    }

    fn persist(&self) -> Result<(), LogError> {
        if let Some(sync) = &self.sync {
            sync.run().map_err(LogError::storage("sync", &self.dir))?;
        }
        if let Some((path, bytes)) = &self.snapshot {
            if let Err(e) = replace_unsynced(&*self.fs, path, bytes) {
                log::warn!("can't write {}: {e}", path.display());
            } else if let Err(e) = remove_superseded(&*self.fs, &self.dir, self.end) {
                log::warn!(
                    "can't remove old snapshots from {}: {e}",
                    self.dir.display()
                );
            }
        }
        let path = self.checkpoint.path();
        self.checkpoint.skip_if_unchanged();
        self.checkpoint
            .run()
            .map_err(LogError::storage("write", &path))
    }

    /// The file keeps its time, which is the age of records without a timestamp.
    fn release_space(&self) -> Result<(), LogError> {
        let failed = |error| LogError::storage("truncate", &self.active_path)(error);
        let modified = self.active.modified().map_err(failed)?;
        self.active.set_len(self.active_size).map_err(failed)?;
        // Only the file's owner may do this. For others, such records expire later.
        let _ = self.active.set_modified(modified);
        Ok(())
    }
}

impl Log {
    /// Starts to close the log, which refuses appends from now on.
    pub fn begin_close(&mut self) -> Result<CloseJob, LogError> {
        self.check_not_failed()?;
        self.check_in_place()?;
        self.failure = Some("it is closed".into());
        self.compaction.0.set();
        Ok(self.prepare_close())
    }

    /// The job for a close that may be given up. The log must have no compaction running, and must not change until the job
    /// has ended.
    pub fn prepare_close(&mut self) -> CloseJob {
        if let Err(e) = self.active.indexer.flush() {
            log::warn!(
                "can't write the indexes of {}: {e}",
                self.active.path.display()
            );
        }
        let end = self.end_offset;
        let snapshot = (!self.producers.is_empty()).then(|| {
            let path = segment_path(&self.dir, end, SNAPSHOT_SUFFIX);
            (path, self.producers.encode(self.active.base))
        });
        CloseJob {
            fs: self.fs.clone(),
            dir: self.dir.to_path_buf(),
            active: self.active.file.clone(),
            active_path: self.active.path.to_path_buf(),
            active_size: self.active.size,
            end,
            sync: self.begin_sync(),
            snapshot,
            checkpoint: self.checkpoint_with(end),
        }
    }
}
