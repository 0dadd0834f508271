//! The errors of a log.

use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use thiserror::Error;

use super::producer_state::PRODUCERS_ADMITTED_MAX;
use super::segment::{LOG_SUFFIX, OffsetPosition};
use super::transactions::OPEN_TRANSACTIONS_MAX;
use crate::fs::is_failed_sync;
use crate::syncer::DiskError;
use klamm_model::{ErrorCode, LeaderEpoch, Offset, ProducerIdentity};

/// An error of a whole call, which then changed nothing.
#[derive(Debug, Error)]
pub enum LogError {
    /// The disk returned an error, or no file descriptor was left. The same call can succeed later,
    /// unless a sync failed: see [`LogError::is_fatal`].
    #[error("can't {operation} {}: {source}", file.display())]
    Storage {
        /// The verb for the message, such as "read".
        operation: &'static str,
        /// The file or directory.
        file: PathBuf,
        /// The error of the operation.
        source: io::Error,
    },
    /// Data that was once synced has changed. Nothing was cut or repaired.
    #[error(
        "{} is corrupt at byte {position} (offset {offset}): {reason}",
        file.display()
    )]
    Corrupt {
        /// The segment's file.
        file: PathBuf,
        /// The position of the first wrong batch.
        position: u64,
        /// The offset that should be at this position.
        offset: Offset,
        /// The difference from what is expected.
        reason: String,
    },
    /// The log existed before, and its directory is missing or empty. It was not created again.
    #[error(
        "the log's directory {} is missing or empty, but {} shows that the log existed: its records \
         are lost unless you restore the directory. To accept the loss and start with an empty log, \
         remove that file",
        dir.display(),
        marker.display()
    )]
    DirMissing {
        /// The log's directory.
        dir: PathBuf,
        /// The file that shows that the log existed.
        marker: PathBuf,
    },
    /// The journal couldn't restore the log's last records, and there is no other replica.
    #[error(
        "the log may lack its last records, since they couldn't be restored from the journal. To accept the loss, \
         remove {}",
        flag.display()
    )]
    Incomplete {
        /// The file that keeps the log offline.
        flag: PathBuf,
    },
    /// The offset lies outside of the log, or above what may be deleted.
    #[error("offset {asked} is out of range: the log has {start} to {end}")]
    OffsetOutOfRange {
        /// The offset of the request.
        asked: Offset,
        /// The log's first offset.
        start: Offset,
        /// The highest offset that the request may have.
        end: Offset,
    },
    /// A batch from the leader doesn't continue the log.
    #[error(
        "the log ends at offset {end}, but the next batch starts at {got} in leader epoch {epoch}"
    )]
    Discontinuous {
        /// The offset that should come next.
        end: Offset,
        /// The batch's base offset.
        got: Offset,
        /// The batch's leader epoch.
        epoch: LeaderEpoch,
    },
    /// The log was truncated between the planning of a read and the read.
    #[error("the log was truncated during the read")]
    Truncated,
    /// The log was changed or closed during a compaction, whose result is dropped.
    #[error("the log changed during its compaction")]
    Superseded,
    /// A cleaner couldn't compact the log, for this reason. The log still works.
    #[error("the log can't be compacted: {0}")]
    CompactionFailed(String),
    /// The log was closed, or a failed write couldn't be undone. The log must be opened again.
    #[error("the log refuses appends: {0}")]
    Failed(String),
}

impl DiskError for LogError {
    fn io_error(&self) -> Option<(&Path, &io::Error)> {
        match self {
            LogError::Storage { file, source, .. } => Some((file, source)),
            _ => None,
        }
    }
}

impl LogError {
    pub(super) fn storage<'a>(
        operation: &'static str,
        file: &'a Path,
    ) -> impl FnOnce(io::Error) -> LogError + 'a {
        move |source| LogError::Storage {
            operation,
            file: file.to_owned(),
            source,
        }
    }

    pub(super) fn corrupt(file: PathBuf, at: OffsetPosition, reason: String) -> LogError {
        LogError::Corrupt {
            file,
            position: at.position,
            offset: at.offset,
            reason,
        }
    }

    /// Whether a sync failed. The process must then end, since data may be lost although another
    /// sync could succeed (see [`crate::syncer`]).
    pub fn is_fatal(&self) -> bool {
        self.io_error()
            .is_some_and(|(_, error)| is_failed_sync(error))
    }

    /// Whether stored data is wrong, gone or unreadable, so that only another replica can help.
    pub fn is_damage(&self) -> bool {
        match self {
            LogError::Corrupt { .. } | LogError::Incomplete { .. } => true,
            LogError::Storage {
                operation: "open" | "read" | "access",
                file,
                source,
            } => {
                file.extension().is_some_and(|it| it == LOG_SUFFIX)
                    && matches!(Errno::from_io_error(source), Some(Errno::IO | Errno::NOENT))
            }
            _ => false,
        }
    }

    /// Whether the process or the machine lacked descriptors or memory, which says nothing about the log.
    pub fn is_lack_of_resources(&self) -> bool {
        let number = self
            .io_error()
            .and_then(|(_, error)| Errno::from_io_error(error));
        matches!(
            number,
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::NOLCK)
        )
    }

    /// The error code for the client.
    pub fn code(&self) -> ErrorCode {
        match self {
            LogError::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            LogError::Storage { .. }
            | LogError::Corrupt { .. }
            | LogError::DirMissing { .. }
            | LogError::Incomplete { .. }
            | LogError::Truncated
            | LogError::Superseded
            | LogError::CompactionFailed(_)
            | LogError::Discontinuous { .. }
            | LogError::Failed(_) => ErrorCode::KafkaStorageError,
        }
    }
}

/// Why one batch was refused. Others of the same call may have been appended.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AppendError {
    /// The batch doesn't continue the producer's last one.
    #[error("producer {producer_id} sent sequence {got}, but {expected} was expected")]
    OutOfOrderSequence {
        /// The producer.
        producer_id: i64,
        /// The sequence that should come next.
        expected: i32,
        /// The batch's first sequence.
        got: i32,
    },
    /// The producer's id was given to a newer instance, which has written already.
    #[error("producer {producer_id} sent epoch {got}, but the current epoch is {current}")]
    InvalidProducerEpoch {
        /// The producer.
        producer_id: i64,
        /// The newest epoch in the log.
        current: i16,
        /// The batch's epoch.
        got: i16,
    },
    /// A marker arrived after the producer's next transaction had begun.
    #[error("the marker for {0} is late: a transaction is already open in this epoch")]
    LateMarker(ProducerIdentity),
    /// A newer coordinator has already written a marker for the producer.
    #[error("coordinator epoch {got} is stale: the log has a marker from epoch {current}")]
    FencedCoordinator {
        /// The epoch in the producer's last marker.
        current: i32,
        /// The epoch in the refused marker.
        got: i32,
    },
    /// The batch isn't transactional, but its producer has an open transaction.
    #[error(
        "producer {producer_id} sent a batch outside of its transaction, which is open from offset \
         {first_offset}"
    )]
    TransactionOpen {
        /// The producer.
        producer_id: i64,
        /// The first offset of its transaction.
        first_offset: Offset,
    },
    /// The batch would open one transaction too many.
    #[error("the partition has {OPEN_TRANSACTIONS_MAX} open transactions, which is the limit")]
    TooManyTransactions,
    /// The batch is from one producer too many.
    #[error(
        "{PRODUCERS_ADMITTED_MAX} idempotent producers have recently written to the partition, which is the limit"
    )]
    TooManyProducers,
    /// A newer leader has already written to the log.
    #[error("leader epoch {got} is stale: the log has records from epoch {current}")]
    FencedLeaderEpoch {
        /// The newest epoch in the log.
        current: LeaderEpoch,
        /// The epoch of the leader that tried to append.
        got: LeaderEpoch,
    },
    /// The batch is larger than a whole segment.
    #[error("a batch of {size} bytes doesn't fit in a segment of {segment_bytes} bytes")]
    TooLarge {
        /// The batch's size in bytes.
        size: u64,
        /// The topic's `segment.bytes`.
        segment_bytes: u64,
    },
    /// The batch has to get another offset than the next one.
    #[error("the next offset is {next}, not {expected}")]
    UnexpectedOffset {
        /// The offset that the producer wants.
        expected: Offset,
        /// The offset that the batch would get.
        next: Offset,
    },
    /// The batch's offsets would exceed the largest offset.
    #[error("the log has run out of offsets: the batch needs {records}")]
    OffsetsExhausted {
        /// How many offsets the batch needs.
        records: i64,
    },
}

impl AppendError {
    pub(super) fn stale_epoch(producer: ProducerIdentity, current: i16) -> AppendError {
        AppendError::InvalidProducerEpoch {
            producer_id: producer.id,
            current,
            got: producer.epoch,
        }
    }

    /// The error code for the producer.
    pub fn code(&self) -> ErrorCode {
        match self {
            AppendError::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
            AppendError::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
            AppendError::LateMarker(_) => ErrorCode::InvalidProducerEpoch,
            AppendError::FencedCoordinator { .. } => ErrorCode::TransactionCoordinatorFenced,
            AppendError::TransactionOpen { .. } => ErrorCode::InvalidTxnState,
            // With this code all clients send the batch again.
            AppendError::TooManyTransactions | AppendError::TooManyProducers => {
                ErrorCode::NotEnoughReplicas
            }
            AppendError::FencedLeaderEpoch { .. } => ErrorCode::FencedLeaderEpoch,
            AppendError::TooLarge { .. } => ErrorCode::MessageTooLarge,
            AppendError::UnexpectedOffset { .. } => ErrorCode::UnexpectedOffset,
            AppendError::OffsetsExhausted { .. } => ErrorCode::InvalidRecord,
        }
    }
}
