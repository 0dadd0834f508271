//! The errors of the data directory.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::QUARANTINED_LOGS_MAX;
use crate::syncer::DiskError;
use klamm_model::PartitionId;

/// Why the data directory can't be used.
#[derive(Debug, Error)]
pub enum DataDirError {
    /// Another process holds the lock on this directory.
    #[error(
        "the data directory {} is in use by another broker: stop that broker, or set another [node] data_dir",
        .0.display()
    )]
    InUse(PathBuf),
    /// The directory has the data of another kind of broker.
    #[error(
        "{} has the data of {owner}, which Klamm can't read and hasn't changed. Give Klamm an empty directory or volume \
         elsewhere, and copy the topics from the running cluster with `klamm mirror` (docs/guides/move-from-kafka.md)",
        dir.display()
    )]
    Foreign {
        /// The other broker's data directory.
        dir: PathBuf,
        /// The name of that broker.
        owner: &'static str,
    },
    /// A file operation failed.
    #[error("can't {operation} {}: {source}", file.display())]
    Storage {
        /// The verb for the message, such as "create".
        operation: &'static str,
        /// The file or directory.
        file: PathBuf,
        /// The error of the operation.
        source: io::Error,
    },
    /// The directory belongs to another node or cluster, or its identity can't be read.
    #[error("{}: {reason}", file.display())]
    Identity {
        /// The identity file.
        file: PathBuf,
        /// The mismatch, or the part that can't be read.
        reason: String,
    },
    /// A commit of the journal is invalid, although it was synced.
    #[error(
        "{} is damaged at byte {position}. To start without the journal, move its directory away. If the machine has \
         lost power, logs may then lack their last records",
        file.display()
    )]
    JournalDamaged {
        /// The journal's file.
        file: PathBuf,
        /// Where the commit starts.
        position: usize,
    },
    /// A segment that has copies in the journal can't be read or written.
    #[error(
        "can't replay the journal into {}: {source}. Free some space or check the disk. As a last resort, move this \
         log's directory away: the broker then starts, but never restores that log's last records",
        file.display()
    )]
    Replay {
        /// The segment.
        file: PathBuf,
        /// The error of the disk.
        source: io::Error,
    },
    /// The partition has `QUARANTINED_LOGS_MAX` logs in quarantine.
    #[error(
        "{} already has {QUARANTINED_LOGS_MAX} corrupt logs of {id}: check the disk, then remove them",
        dir.display()
    )]
    QuarantineFull {
        /// The partition.
        id: PartitionId,
        /// The quarantine's directory.
        dir: PathBuf,
    },
}

impl DiskError for DataDirError {
    fn io_error(&self) -> Option<(&Path, &io::Error)> {
        match self {
            DataDirError::Storage { file, source, .. } => Some((file, source)),
            _ => None,
        }
    }
}

pub(crate) fn storage<'a>(
    operation: &'static str,
    file: &'a Path,
) -> impl FnOnce(io::Error) -> DataDirError + 'a {
    move |source| DataDirError::Storage {
        operation,
        file: file.to_owned(),
        source,
    }
}
