//! Writes the checkpoints of many logs together (ADR 0058).
//!
//! The steps are those of a single [`CheckpointJob`], in the same order. But each step is done for all logs, and one sync
//! of the whole file system follows it. That may take seconds, so no log is locked meanwhile: it can write a checkpoint
//! itself, which takes it out of the batch.

use std::io;
use std::path::{Path, PathBuf};

use super::CheckpointJob;
use crate::fs::{TEMPORARY_SUFFIX, Volume, parent_of, remove_if_there, replace_unsynced};
use klamm_model::Collect;

/// Writes as many of the checkpoints as it can, which makes their [`CheckpointJob::run`] return at once. The others are
/// left to that call, as are all after an error.
pub(crate) fn write_together(jobs: &[CheckpointJob]) -> io::Result<()> {
    let Some(volume) = jobs.first().and_then(|job| job.fs.volume(&job.dir)) else {
        return Ok(());
    };
    let due = jobs
        .iter()
        .filter(|job| !job.is_done() && job.is_within(&*volume));
    // Of several jobs for one log, the last one remains.
    let due = due.map(|job| (&job.dir, job)).collect_map();
    if due.is_empty() {
        return Ok(());
    }
    let due = Vec::from_iter(due.into_values());
    write_in_steps(&due, &*volume).inspect_err(|_| {
        for job in &due {
            // The disk may be full. What remains is removed when the log is opened again.
            let _ = remove_if_there(&*job.fs, &job.batch_path());
        }
    })
}

fn write_in_steps(jobs: &[&CheckpointJob], volume: &dyn Volume) -> io::Result<()> {
    for job in jobs {
        replace_unsynced(
            &*job.fs,
            &job.batch_path(),
            job.checkpoint.encode().as_bytes(),
        )?;
    }
    volume.sync()?;

    jobs.iter()
        .try_for_each(|job| job.rename_unless_outdated())?;
    volume.sync()?;

    let markers = Vec::from_iter(
        jobs.iter()
            .filter_map(|job| Some((&job.fs, job.marker_path()?))),
    );
    if !markers.is_empty() {
        markers
            .into_iter()
            .try_for_each(|(fs, path)| fs.create(path).map(drop))?;
        volume.sync()?;
    }
    jobs.iter().try_for_each(|job| job.finish_unless_replaced())
}

impl CheckpointJob {
    fn rename_unless_outdated(&self) -> io::Result<()> {
        let mut written = self.written();
        if written.number >= self.number {
            return remove_if_there(&*self.fs, &self.batch_path()).map(drop);
        }
        written.begun = self.number;
        self.fs.rename(&self.batch_path(), &self.path())
    }

    fn finish_unless_replaced(&self) -> io::Result<()> {
        let mut written = self.written();
        match written.begun == self.number && written.number < self.number {
            true => self.finish(&mut written),
            false => Ok(()),
        }
    }

    /// A log's first checkpoint and a later one may be in two batches at the same time.
    fn batch_path(&self) -> PathBuf {
        self.path()
            .with_extension(format!("{}.{TEMPORARY_SUFFIX}", self.number))
    }

    fn marker_path(&self) -> Option<&Path> {
        self.first.as_ref()?.path()
    }

    /// Each of these directories may be a link or a mount point.
    fn is_within(&self, volume: &dyn Volume) -> bool {
        let markers = self.marker_path().map(parent_of);
        let mut dirs = [&self.dir, parent_of(&self.dir)].into_iter().chain(markers);
        dirs.all(|dir| volume.contains(dir))
    }
}
