//! The client's errors, and whether a retry can help.

use std::time::Duration;

use thiserror::Error;

use klamm_model::{ErrorCode, Offset};
use klamm_record::RecordError;

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ClientError {
    /// No connection could be opened, or its handshake failed.
    #[error("can't connect to {address}: {reason}")]
    Connect {
        /// The broker's `host:port`.
        address: String,
        /// What went wrong.
        reason: String,
    },
    /// None of several brokers could be reached.
    #[error("can't reach any broker ({addresses}): {reason}")]
    NoBroker {
        /// The addresses that were tried.
        addresses: String,
        /// What went wrong.
        reason: String,
    },
    /// The connection ended before the response. The broker may have handled the request.
    #[error("lost the connection to {address}: {reason}")]
    ConnectionLost {
        /// The broker's `host:port`.
        address: String,
        /// What went wrong.
        reason: String,
    },
    /// There was no response in time. The broker may have handled the request.
    #[error("{address} did not answer {api} within {after:?}")]
    Timeout {
        /// The broker's `host:port`.
        address: String,
        /// The name of the API.
        api: &'static str,
        /// How long the client has waited.
        after: Duration,
    },
    /// The whole request was refused.
    #[error("{address} refused {api}: {code}{}{message}", separator(.message))]
    Refused {
        /// The source of the refusal: a broker's address, or a description such as "the coordinator of group g".
        address: String,
        /// The name of the API.
        api: &'static str,
        /// The broker's error code.
        code: ErrorCode,
        /// The broker's explanation, which may be empty.
        message: String,
    },
    /// The broker is too old or too new for this client.
    #[error("{address} supports no version of {api} that this client supports")]
    UnsupportedApi {
        /// The broker's `host:port`.
        address: String,
        /// The name of the API.
        api: &'static str,
    },
    /// A response couldn't be decoded, or lacked what was asked for.
    #[error("{address} sent an invalid response to {api}: {reason}")]
    Garbled {
        /// The broker's `host:port`, or a description.
        address: String,
        /// The name of the API.
        api: &'static str,
        /// What went wrong.
        reason: String,
    },
    /// The address belongs to a broker of another cluster.
    #[error("{address} belongs to cluster {is}, not to {expected}")]
    ForeignCluster {
        /// The broker's `host:port`.
        address: String,
        /// The id of its cluster.
        is: String,
        /// The id of the client's cluster.
        expected: String,
    },
    /// A request failed for this topic.
    #[error("topic {topic}: {code}{}{message}", separator(.message))]
    Topic {
        /// The topic's name.
        topic: String,
        /// The broker's error code.
        code: ErrorCode,
        /// The broker's explanation, which may be empty.
        message: String,
    },
    /// A request failed for this partition.
    #[error("partition {topic}-{partition}: {code}{}", explanation(*.code, .message))]
    Partition {
        /// The topic's name.
        topic: String,
        /// The partition's number.
        partition: i32,
        /// The broker's error code.
        code: ErrorCode,
        /// The broker's explanation, which may be empty.
        message: String,
    },
    /// Only with [`OffsetReset::Error`](crate::OffsetReset::Error).
    #[error("offset {offset} is out of range in partition {topic}-{partition}")]
    OffsetOutOfRange {
        /// The topic's name.
        topic: String,
        /// The partition's number.
        partition: i32,
        /// The requested offset.
        offset: Offset,
    },
    /// Only with [`OffsetReset::Error`](crate::OffsetReset::Error).
    #[error("group {group} has no committed offset for partition {topic}-{partition}")]
    NoCommittedOffset {
        /// The group's id.
        group: String,
        /// The topic's name.
        topic: String,
        /// The partition's number.
        partition: i32,
    },
    /// A batch of records is corrupt, or too large. It is not returned.
    #[error("partition {topic}-{partition} is corrupt at or after offset {offset}: {error}")]
    Corrupt {
        /// The topic's name.
        topic: String,
        /// The partition's number.
        partition: i32,
        /// The first offset that can't be read.
        offset: Offset,
        /// Where to seek to skip the batch, as far as its header can be trusted.
        next_offset: Offset,
        /// What is wrong with the bytes.
        error: RecordError,
    },
    /// The call is invalid: an argument, the config, or the state of the consumer.
    #[error("{0}")]
    Invalid(String),
}

impl ClientError {
    /// `by` is a broker's address, or a description.
    pub(crate) fn refused(
        by: impl ToString,
        api: &'static str,
        code: ErrorCode,
        message: String,
    ) -> Self {
        let address = by.to_string();
        ClientError::Refused {
            address,
            api,
            code,
            message,
        }
    }

    /// `from` is a broker's address, or a description.
    pub(crate) fn garbled(from: impl ToString, api: &'static str, reason: impl ToString) -> Self {
        ClientError::Garbled {
            address: from.to_string(),
            api,
            reason: reason.to_string(),
        }
    }

    /// Whether the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            ClientError::Connect { .. }
            | ClientError::NoBroker { .. }
            | ClientError::ConnectionLost { .. }
            | ClientError::Timeout { .. } => true,
            ClientError::Refused { code, .. }
            | ClientError::Topic { code, .. }
            | ClientError::Partition { code, .. } => code.is_retriable(),
            ClientError::UnsupportedApi { .. }
            | ClientError::Garbled { .. }
            | ClientError::ForeignCluster { .. }
            | ClientError::OffsetOutOfRange { .. }
            | ClientError::NoCommittedOffset { .. }
            | ClientError::Corrupt { .. }
            | ClientError::Invalid(_) => false,
        }
    }

    /// Whether the topic or partition doesn't exist.
    #[doc(hidden)]
    pub fn is_unknown_topic(&self) -> bool {
        matches!(
            self.code(),
            Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
        )
    }

    /// Whether a commit was refused because the member may have lost its partitions.
    #[doc(hidden)]
    pub fn is_rebalance(&self) -> bool {
        use ErrorCode::*;
        matches!(
            self.code(),
            Some(UnknownMemberId | IllegalGeneration | RebalanceInProgress | GroupIdNotFound)
        )
    }

    /// The broker's error code, if there is one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            ClientError::Refused { code, .. }
            | ClientError::Topic { code, .. }
            | ClientError::Partition { code, .. } => Some(*code),
            ClientError::OffsetOutOfRange { .. } => Some(ErrorCode::OffsetOutOfRange),
            _ => None,
        }
    }
}

fn separator(message: &str) -> &'static str {
    match message.is_empty() {
        true => "",
        false => ": ",
    }
}

/// The broker's message about a partition. Fetch has no room for one, so the least obvious codes get their meaning.
fn explanation(code: ErrorCode, message: &str) -> String {
    let message = match (code, message) {
        (ErrorCode::KafkaStorageError, "") => "its log is damaged, or its disk is full or failing",
        (ErrorCode::OffsetNotAvailable, "") => {
            "its leader has to hear from more replicas to know which records are committed"
        }
        _ => message,
    };
    format!("{}{message}", separator(message))
}

/// Why a record was not delivered, or may not have been.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ProduceError {
    /// The record was never sent, for example because the topic's metadata isn't available.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The record exceeds `record_bytes_max` or `buffer_bytes` of the producer. It was never sent.
    #[error("a record of {size} bytes exceeds the limit of {size_max} bytes")]
    RecordTooLarge {
        /// The record's maximum encoded size in bytes.
        size: usize,
        /// The limit in bytes.
        size_max: usize,
    },
    /// The broker has definitely not appended the record.
    #[error("partition {topic}-{partition} refused the batch: {code}{}{message}", separator(.message))]
    Refused {
        /// The topic's name.
        topic: String,
        /// The partition's number.
        partition: i32,
        /// The broker's error code.
        code: ErrorCode,
        /// The broker's explanation, which may be empty.
        message: String,
    },
    /// The retries are used up, or another one can't help. The record may have been appended, unless it was never sent.
    #[error(
        "partition {topic}-{partition} did not acknowledge the batch within {after:?}: {last_error}"
    )]
    DeliveryTimeout {
        /// The topic's name.
        topic: String,
        /// The partition's number.
        partition: i32,
        /// The producer's `delivery_timeout`.
        after: Duration,
        /// The error of the last attempt.
        last_error: String,
    },
    /// The partition has lost acknowledged records, or another producer has fenced this one. The partition accepts
    /// nothing more from this producer.
    #[error("this producer can't write to partition {topic}-{partition} any more: {code}{}{message}", separator(.message))]
    Fatal {
        /// The topic's name.
        topic: String,
        /// The partition's number.
        partition: i32,
        /// The broker's error code.
        code: ErrorCode,
        /// The broker's explanation, which may be empty.
        message: String,
    },
    /// The producer was closed before the record was sent.
    #[error("the producer is closed")]
    Closed,
}

impl ProduceError {
    /// Whether sending the same record again may succeed. It may then be there twice.
    pub fn is_retriable(&self) -> bool {
        match self {
            ProduceError::Client(error) => error.is_retriable(),
            ProduceError::DeliveryTimeout { .. } => true,
            ProduceError::Refused { code, .. } => code.is_retriable(),
            ProduceError::RecordTooLarge { .. }
            | ProduceError::Fatal { .. }
            | ProduceError::Closed => false,
        }
    }
}
