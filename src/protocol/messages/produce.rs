//! Produce: appends record batches to partitions.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::leader::{LeaderIdAndEpoch, NodeEndpoint};
use crate::Records;
use klamm_model::{ErrorCode, Offset, Timestamp, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The producer's `transactional.id` if the batches are transactional, else nil.
    pub transactional_id: Option<String>,
    /// 0: no response; 1: respond when the leader has appended the batches; -1 ("all"): respond when
    /// every in-sync replica has them on disk.
    pub acks: i16,
    /// Time limit for the in-sync replicas, in milliseconds.
    pub timeout_ms: i32,
    /// The batches, by topic.
    pub topic_data: Vec<TopicProduceData>,
}

/// The batches for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicProduceData {
    /// The topic's name. If it is empty, `topic_id` identifies the topic.
    #[kafka("0-12")]
    pub name: String,
    /// The topic's ID.
    #[kafka("13+")]
    pub topic_id: TopicId,
    /// The batches.
    pub partition_data: Vec<PartitionProduceData>,
    /// Optional, since version 2: the batches are copies for a mirror topic, whose config `klamm.mirror.source` must
    /// have this value. Each needs `expected_offset`.
    #[kafka(none)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror_source: Option<String>,
}

/// The batch for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionProduceData {
    /// The partition's number.
    pub index: i32,
    /// Exactly one record batch of format 2.
    pub records: Records,
    /// Optional, since version 1: the offset that the batch's first record must get. If
    /// it would get another one, nothing is appended, and the error is UNEXPECTED_OFFSET.
    #[kafka(none, default = Offset::NONE)]
    #[serde(default = "no_offset", skip_serializing_if = "is_no_offset")]
    pub expected_offset: Offset,
}

fn no_offset() -> Offset {
    Offset::NONE
}

fn is_no_offset(offset: &Offset) -> bool {
    *offset == Offset::NONE
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// The results, by topic.
    pub responses: Vec<TopicProduceResponse>,
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// The addresses of the leaders named above (KIP-951).
    #[kafka("10+", tag = 0)]
    pub node_endpoints: Vec<NodeEndpoint>,
}

/// The results for one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicProduceResponse {
    /// The topic's name, as in the request.
    #[kafka("0-12")]
    pub name: String,
    /// The topic's ID.
    #[kafka("13+")]
    pub topic_id: TopicId,
    /// The results.
    pub partition_responses: Vec<PartitionProduceResponse>,
}

/// The result for one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionProduceResponse {
    /// The partition's number.
    pub index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// The offset of the batch's first record; -1 after an error.
    #[kafka(default = Offset::NONE)]
    pub base_offset: Offset,
    /// The time of the append if the topic uses `LogAppendTime`, else -1.
    #[kafka("2+", default = Timestamp::NONE)]
    pub log_append_time_ms: Timestamp,
    /// The offset of the first record that still exists.
    #[kafka("5+", default = Offset::NONE)]
    pub log_start_offset: Offset,
    /// The records that caused the error, if known.
    #[kafka("8+")]
    pub record_errors: Vec<BatchIndexAndErrorMessage>,
    /// A human-readable error message.
    #[kafka("8+")]
    pub error_message: Option<String>,
    /// The partition's leader, if it is another broker.
    #[kafka("10+", tag = 0)]
    pub current_leader: Option<LeaderIdAndEpoch>,
}

/// A refused record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct BatchIndexAndErrorMessage {
    /// The record's index in its batch, from 0.
    pub batch_index: i32,
    /// A human-readable reason.
    pub batch_index_error_message: Option<String>,
}
