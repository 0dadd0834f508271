//! ListOffsets: returns the offset of a partition's start, of its end, or for a time.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp};

/// Identifies this API as a type.
pub struct Api;

/// First version with the error OFFSET_NOT_AVAILABLE (KIP-207).
const OFFSET_NOT_AVAILABLE_VERSION: i16 = 5;

/// Requests the high watermark.
pub const LATEST_TIMESTAMP: Timestamp = Timestamp(-1);
/// Requests the log start offset.
pub const EARLIEST_TIMESTAMP: Timestamp = Timestamp(-2);
/// Requests the record with the largest timestamp (KIP-734).
pub const MAX_TIMESTAMP: Timestamp = Timestamp(-3);
/// Requests the first record on the broker's local disk (KIP-405). This is the log start offset, since
/// there is no remote storage.
pub const EARLIEST_LOCAL_TIMESTAMP: Timestamp = Timestamp(-4);
/// Requests the last record in remote storage (KIP-1005). There is none.
pub const LATEST_TIERED_TIMESTAMP: Timestamp = Timestamp(-5);
/// Requests the first record that is still to be copied to remote storage (KIP-1023). There is none.
pub const EARLIEST_PENDING_UPLOAD_TIMESTAMP: Timestamp = Timestamp(-6);

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// -1 for a client.
    #[serde(skip)]
    pub replica_id: BrokerId,
    /// 0: the end is the high watermark; 1: it is the last stable offset.
    #[kafka("2+")]
    pub isolation_level: i8,
    /// The partitions, by topic.
    pub topics: Vec<ListOffsetsTopic>,
    /// Time limit in milliseconds.
    #[kafka("10+")]
    pub timeout_ms: i32,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ListOffsetsTopic {
    /// The topic's name.
    pub name: String,
    /// The partitions.
    pub partitions: Vec<ListOffsetsPartition>,
}

/// A query for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ListOffsetsPartition {
    /// The partition's number.
    pub partition_index: i32,
    /// The leader epoch that the client knows, or -1.
    #[kafka("4+", default = LeaderEpoch::NONE)]
    pub current_leader_epoch: LeaderEpoch,
    /// Requests the first record at or after this time. -1: the end; -2: the start; -3: the record with the
    /// largest timestamp.
    pub timestamp: Timestamp,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("2+")]
    pub throttle_time_ms: i32,
    /// The offsets, by topic.
    pub topics: Vec<ListOffsetsTopicResponse>,
}

/// The offsets of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ListOffsetsTopicResponse {
    /// The topic's name.
    pub name: String,
    /// The offsets.
    pub partitions: Vec<ListOffsetsPartitionResponse>,
}

/// The offset in one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct ListOffsetsPartitionResponse {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The record's timestamp; -1 if there is no such record, and for start and end.
    #[kafka(default = Timestamp::NONE)]
    pub timestamp: Timestamp,
    /// -1 if there is no such record.
    #[kafka(default = Offset::NONE)]
    pub offset: Offset,
    /// The leader epoch of that offset, or -1.
    #[kafka("4+", default = LeaderEpoch::NONE)]
    pub leader_epoch: LeaderEpoch,
}

impl Adapt for ListOffsetsPartitionResponse {
    /// Older clients retry after LEADER_NOT_AVAILABLE.
    fn downgrade(&mut self, version: i16) {
        let is_known = version >= OFFSET_NOT_AVAILABLE_VERSION;
        if !is_known && self.error_code == ErrorCode::OffsetNotAvailable {
            self.error_code = ErrorCode::LeaderNotAvailable;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_clients_get_leader_not_available() {
        let error_in = |version| {
            let mut response = ListOffsetsPartitionResponse {
                partition_index: 0,
                error_code: ErrorCode::OffsetNotAvailable,
                timestamp: Timestamp::NONE,
                offset: Offset::NONE,
                leader_epoch: LeaderEpoch::NONE,
            };
            response.downgrade(version);
            response.error_code
        };
        assert_eq!(error_in(4), ErrorCode::LeaderNotAvailable);
        assert_eq!(error_in(5), ErrorCode::OffsetNotAvailable);
    }
}
