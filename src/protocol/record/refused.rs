//! The records that make a topic refuse a batch.

use std::fmt;

use klamm_model::{ErrorCode, Timestamp};

/// The maximum number of records that are reported individually.
const REPORTED_MAX: usize = 100;
/// The maximum number of records in the message.
const IN_MESSAGE_MAX: usize = 3;

/// The reason why a topic refuses a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordFault {
    /// The record has no key, but the topic is compacted.
    NoKey,
    /// The timestamp is outside the topic's limits.
    Timestamp {
        /// The record's timestamp.
        timestamp: Timestamp,
        /// The limit of `message.timestamp.before.max.ms`.
        earliest: Timestamp,
        /// The limit of `message.timestamp.after.max.ms`.
        latest: Timestamp,
    },
    /// The producer has set the timestamp type to `LogAppendTime`.
    AppendTime,
    /// The key or value fails the topic's schema validation, for this reason.
    Schema(String),
}

/// A refused record, as a Produce response reports it (KIP-467).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedRecord {
    /// The record's position in the batch, from 0.
    pub index: i32,
    /// The reason.
    pub fault: RecordFault,
}

/// The refused records of a batch. Only the first ones are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RefusedRecords {
    first: Vec<RefusedRecord>,
    count: usize,
    has_timestamp_fault: bool,
}

impl RefusedRecords {
    /// Refuses the record at this position of the batch.
    pub fn add(&mut self, index: i32, fault: RecordFault) {
        self.count += 1;
        self.has_timestamp_fault |= matches!(
            fault,
            RecordFault::Timestamp { .. } | RecordFault::AppendTime
        );
        if self.first.len() < REPORTED_MAX {
            self.first.push(RefusedRecord { index, fault });
        }
    }

    /// Whether the batch can be appended.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The first 100 refused records in order.
    pub fn first(&self) -> &[RefusedRecord] {
        &self.first
    }

    pub(super) fn code(&self) -> ErrorCode {
        match self.has_timestamp_fault {
            true => ErrorCode::InvalidTimestamp,
            false => ErrorCode::InvalidRecord,
        }
    }
}

impl fmt::Display for RecordFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordFault::NoKey => {
                write!(f, "it has no key, but the topic is compacted")
            }
            RecordFault::Timestamp {
                timestamp,
                earliest,
                latest,
            } => {
                write!(
                    f,
                    "its timestamp {timestamp} isn't between {earliest} and {latest}"
                )
            }
            RecordFault::Schema(reason) => f.write_str(reason),
            RecordFault::AppendTime => {
                write!(
                    f,
                    "its timestamp type is LogAppendTime, which only the broker may set"
                )
            }
        }
    }
}

impl fmt::Display for RefusedRecords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the topic refuses {} of the batch's records", self.count)?;
        for (nth, record) in self.first.iter().take(IN_MESSAGE_MAX).enumerate() {
            let separator = if nth == 0 { ": " } else { "; " };
            write!(f, "{separator}record {}: {}", record.index, record.fault)?;
        }
        match self.count.saturating_sub(IN_MESSAGE_MAX) {
            0 => Ok(()),
            more => write!(f, "; and {more} more"),
        }
    }
}
