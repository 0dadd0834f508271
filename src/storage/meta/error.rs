//! The errors of the metadata store.

use std::io;
use std::io::ErrorKind::{InvalidData, UnexpectedEof};
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::VALUE_BYTES_MAX;

/// An error of the metadata store.
#[derive(Debug, Error)]
pub enum MetaError {
    /// The store is damaged and can't be repaired.
    #[error(
        "the metadata store in {} is corrupt ({reason}): this node's copy of the cluster's metadata \
         is lost, including which topics the log directories belong to. The records are untouched. \
         If this is the only node, restore the directory from a backup. A node of a cluster copies the \
         metadata from the other nodes when it starts",
        dir.display()
    )]
    Corrupt {
        /// The store's directory.
        dir: PathBuf,
        /// What is damaged.
        reason: String,
    },
    /// Another process, or another handle in this one, holds the store's lock.
    #[error("the metadata store in {} is in use by another process", dir.display())]
    InUse {
        /// The store's directory.
        dir: PathBuf,
    },
    /// The disk refused an operation.
    #[error("can't access the metadata store in {}: {source}", dir.display())]
    Io {
        /// The store's directory.
        dir: PathBuf,
        /// The error of the operation.
        source: io::Error,
    },
    /// There was no space to reserve. The store is unchanged and can be used.
    #[error("the disk has no room for the metadata in {}", dir.display())]
    NoRoom {
        /// The store's directory.
        dir: PathBuf,
    },
    /// The value is larger than [`VALUE_BYTES_MAX`]. Nothing was changed.
    #[error("a value of {bytes} bytes exceeds the metadata store's limit of {VALUE_BYTES_MAX}")]
    ValueTooLarge {
        /// The value's size.
        bytes: usize,
    },
    /// An earlier operation failed, so the content of the disk is unknown.
    #[error("the metadata store failed earlier and must be reopened")]
    Failed,
}

/// Translates an error of sled.
pub(super) fn open_error(dir: &Path, error: sled::Error) -> MetaError {
    let dir = dir.to_path_buf();
    match error {
        sled::Error::Io(source) if source.to_string().contains("could not acquire lock") => {
            MetaError::InUse { dir }
        }
        sled::Error::Io(source) if !matches!(source.kind(), UnexpectedEof | InvalidData) => {
            MetaError::Io { dir, source }
        }
        other => MetaError::Corrupt {
            dir,
            reason: other.to_string(),
        },
    }
}
