//! The replica table: which logs a node has, and the summaries of those that are closed while it runs (ADR 0051).
//!
//! With it, a start needn't open the logs of sleeping replicas. The file may lack summaries or be missing, which only makes
//! a start slower. But it must never have a wrong one:
//!
//! - A summary is written after its log is closed, and revoked on disk before the log is opened or removed.
//! - If the file can't be written, it is removed. That works on a full disk too.
//! - A second file shows whether the table is the latest one (`seal`).
//! - The file names the run that wrote it, and only the next run uses it. An earlier release may have run in between,
//!   and changed logs without knowing of the table.

mod format;
mod seal;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use self::seal::Seal;
use crate::data_dir::{DataDir, DataDirError, storage};
use crate::fs::{
    File, FileSystem, is_failed_sync, parent_of, read_if_there, remove_if_there, replace_file,
};
use klamm_model::{LogSummary, PartitionId, lock};

/// The file's name in the data directory.
pub(crate) const TABLE_FILE: &str = "replica-table";
/// The file is rewritten when it has grown to twice its size, plus this.
const SLACK_BYTES: u64 = 64 << 10;

/// What is on disk of a partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredLog {
    /// It has no files.
    Nothing,
    /// It is closed, and hasn't changed since.
    Summarized(LogSummary),
    /// It has to be opened to know.
    Unknown,
}

/// The table of one data directory. Only the holder of a log's lease may change the log's entry.
#[derive(Debug)]
pub struct ReplicaTable {
    fs: Arc<dyn FileSystem>,
    path: PathBuf,
    broker_epoch: i64,
    /// Locked first, and during I/O.
    file: Mutex<TableFile>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// All logs that may have files.
    logs: HashMap<PartitionId, Option<LogSummary>>,
    /// The records of the next commit.
    pending: Vec<u8>,
}

#[derive(Debug)]
enum TableFile {
    Absent,
    Open {
        file: Arc<dyn File>,
        seal: Seal,
        len_max: u64,
    },
    /// It may have summaries that no longer hold.
    Outdated,
}

impl ReplicaTable {
    /// Takes over the last run's table for the run with this broker epoch. The logs in `lost` are known to be missing.
    pub fn open(
        data_dir: &DataDir,
        broker_epoch: i64,
        lost: &BTreeSet<PartitionId>,
    ) -> Result<ReplicaTable, DataDirError> {
        let (fs, path) = (data_dir.file_system(), data_dir.path().join(TABLE_FILE));
        let last_run = data_dir.registration();
        let summaries = last_run.and_then(|run| read(&*fs, &path, run.broker_epoch));
        let summaries = summaries.unwrap_or_default();
        let entry = |id| {
            (
                id,
                summaries.get(&id).copied().filter(|_| !lost.contains(&id)),
            )
        };
        let state = State {
            logs: data_dir.known_logs()?.into_iter().map(entry).collect(),
            pending: Vec::new(),
        };
        let table = ReplicaTable {
            fs,
            path,
            broker_epoch,
            file: Mutex::new(TableFile::Outdated),
            state: Mutex::new(state),
        };
        table.commit()?;
        Ok(table)
    }

    /// What is known of a log. It doesn't wait for the disk.
    pub fn get(&self, id: PartitionId) -> StoredLog {
        match lock(&self.state).logs.get(&id) {
            None => StoredLog::Nothing,
            Some(None) => StoredLog::Unknown,
            Some(Some(summary)) => StoredLog::Summarized(*summary),
        }
    }

    /// The logs that may have files, in any order.
    pub fn logs(&self) -> Vec<PartitionId> {
        lock(&self.state).logs.keys().copied().collect()
    }

    /// Stores the summary of a log that was closed.
    pub fn summarize(&self, id: PartitionId, summary: LogSummary) -> Result<(), DataDirError> {
        self.stage_summary(id, summary);
        self.commit()
    }

    /// The part of [`Self::summarize`] that doesn't wait for the disk. [`Self::commit`] must follow.
    pub fn stage_summary(&self, id: PartitionId, summary: LogSummary) {
        let mut state = lock(&self.state);
        state.logs.insert(id, Some(summary));
        format::encode(&mut state.pending, id, Some(&summary));
    }

    /// Must succeed before a log is created, opened or removed. Returns the summary that it had.
    pub fn revoke(&self, id: PartitionId) -> Result<Option<LogSummary>, DataDirError> {
        let mut state = lock(&self.state);
        let Some(summary) = state.logs.insert(id, None) else {
            // The file has nothing of a new log.
            return Ok(None);
        };
        if summary.is_some() {
            format::encode(&mut state.pending, id, None);
        }
        drop(state);
        // Without a file there is nothing to revoke, and the disk may have no room for a new one.
        if matches!(*lock(&self.file), TableFile::Absent) {
            return Ok(summary);
        }
        self.commit().map(|()| summary)
    }

    /// Removes the files of a log, and its entry.
    pub fn remove_log(&self, data_dir: &DataDir, id: PartitionId) -> Result<(), DataDirError> {
        self.revoke(id)?;
        data_dir.remove_log(&id)?;
        lock(&self.state).logs.remove(&id);
        Ok(())
    }

    /// Makes the changes so far durable. Those of concurrent callers share a sync.
    pub fn commit(&self) -> Result<(), DataDirError> {
        let mut file = lock(&self.file);
        let records = std::mem::take(&mut lock(&self.state).pending);
        let written = match std::mem::replace(&mut *file, TableFile::Outdated) {
            current @ (TableFile::Absent | TableFile::Open { .. }) if records.is_empty() => {
                Ok(current)
            }
            TableFile::Open {
                file,
                seal,
                len_max,
            } if seal.len < len_max => {
                let appended = file.write_vectored_at(&[IoSlice::new(&records)], seal.len);
                let seal = seal.with(&records);
                appended
                    .and_then(|()| file.sync_data())
                    .and_then(|()| seal.write(&*self.fs, &self.path))
                    .map(|()| TableFile::Open {
                        file,
                        seal,
                        len_max,
                    })
            }
            _ => self.rewrite(),
        };
        let written = written.or_else(|error| {
            if is_failed_sync(&error) {
                return Err(error);
            }
            log::debug!(
                "can't write {}, so it is removed: {error}",
                self.path.display()
            );
            self.remove()
        });
        *file = written.map_err(storage("write", &self.path))?;
        Ok(())
    }

    fn rewrite(&self) -> io::Result<TableFile> {
        let mut content = format::header(self.broker_epoch);
        let header_len = content.len();
        for (id, summary) in &lock(&self.state).logs {
            if summary.is_some() {
                format::encode(&mut content, *id, summary.as_ref());
            }
        }
        if content.len() == header_len {
            return self.remove();
        }
        replace_file(&*self.fs, &self.path, &content)?;
        let seal = Seal::default().with(&content);
        seal.write(&*self.fs, &self.path)?;
        Ok(TableFile::Open {
            file: self.fs.open(&self.path)?,
            seal,
            len_max: 2 * seal.len + SLACK_BYTES,
        })
    }

    fn remove(&self) -> io::Result<TableFile> {
        remove_if_there(&*self.fs, &self.path)?;
        remove_if_there(&*self.fs, &Seal::path(&self.path))?;
        self.fs.sync_dir(parent_of(&self.path))?;
        Ok(TableFile::Absent)
    }
}

/// The summaries in the file, if the run with this broker epoch wrote it and it is intact.
pub(crate) fn read(
    fs: &dyn FileSystem,
    path: &Path,
    broker_epoch: i64,
) -> Option<HashMap<PartitionId, LogSummary>> {
    let content = read_if_there(fs, path).unwrap_or_else(|_| Some(Vec::new()))?;
    let summaries = match content.strip_prefix(&format::unsealed_header(broker_epoch)[..]) {
        Some(records) => format::decode(records, &[]),
        None => Seal::split(fs, path, &content).and_then(|(sealed, rest)| {
            format::decode(
                sealed.strip_prefix(&format::header(broker_epoch)[..])?,
                rest,
            )
        }),
    };
    if summaries.is_none() {
        log::warn!(
            "{} is outdated or damaged, so all logs are opened",
            path.display()
        );
    }
    summaries
}
