//! Fetch: reads record batches from partitions, and waits for new ones (long poll).

use std::time::Duration;

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::leader::{LeaderIdAndEpoch, NodeEndpoint};
use crate::Records;
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TopicId};

/// Identifies this API as a type.
pub struct Api;

/// How long a Fetch of the native protocol may wait for its turn under a quota. Clients add it to their timeout once the
/// broker has announced a pause.
pub const QUOTA_WAIT_MAX: Duration = Duration::from_secs(10);

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// If given, the cluster must have this ID. Only Kafka's brokers send it.
    #[serde(skip)]
    #[kafka("12+", nullable = "12+", tag = 0)]
    pub cluster_id: Option<String>,
    /// -1 for a consumer. Klamm's followers don't fetch: the leader sends them records.
    #[serde(skip)]
    #[kafka("0-14")]
    pub replica_id: BrokerId,
    /// Replaces `replica_id` since version 15.
    #[serde(skip)]
    #[kafka("15+", tag = 1)]
    pub replica_state: ReplicaState,
    /// How long to wait for `min_bytes`, in milliseconds.
    pub max_wait_ms: i32,
    /// Respond as soon as this many bytes are available across all partitions.
    pub min_bytes: i32,
    /// Maximum size of all records together. The first batch is always returned completely, even if it is
    /// larger, so that a reader can make progress.
    #[kafka("3+", default = i32::MAX)]
    pub max_bytes: i32,
    /// 0: all records below the high watermark; 1: only those of committed transactions.
    #[kafka("4+")]
    pub isolation_level: i8,
    /// The ID of the fetch session; 0 without one (KIP-227).
    #[kafka("7+")]
    pub session_id: i32,
    /// The number of this request in its session: 0 opens a session, -1 is a request without one.
    #[kafka("7+", default = -1)]
    pub session_epoch: i32,
    /// The partitions to read, by topic. In a session, only the changes since the last request.
    pub topics: Vec<FetchTopic>,
    /// Partitions to remove from the session.
    #[kafka("7+")]
    pub forgotten_topics_data: Vec<ForgottenTopic>,
    /// The consumer's rack, so that it can read from a replica nearby (KIP-392).
    #[kafka("11+")]
    pub rack_id: String,
}

/// Identifies a follower.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ReplicaState {
    /// -1 for a consumer.
    pub replica_id: BrokerId,
    /// The follower's broker epoch; -1 for a consumer.
    #[kafka(default = -1)]
    pub replica_epoch: i64,
}

/// The partitions to read of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct FetchTopic {
    /// The topic's name. If it is empty, `topic_id` identifies the topic.
    #[kafka("0-12")]
    pub topic: String,
    /// The topic's ID. If both are given, the named topic must have this ID.
    #[kafka("13+")]
    pub topic_id: TopicId,
    /// The partitions to read.
    pub partitions: Vec<FetchPartition>,
}

/// The position in one partition. Version 18 adds a follower's high watermark, a tagged field that is
/// ignored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct FetchPartition {
    /// The partition's number.
    pub partition: i32,
    /// The leader epoch that the client knows, or -1. If the partition has another one, the result is an
    /// error.
    #[kafka("9+", default = LeaderEpoch::NONE)]
    pub current_leader_epoch: LeaderEpoch,
    /// The offset of the first record to read.
    pub fetch_offset: Offset,
    /// The leader epoch of the last fetched record, or -1. The broker uses it to detect diverging logs
    /// (KIP-595).
    #[kafka("12+", default = LeaderEpoch::NONE)]
    pub last_fetched_epoch: LeaderEpoch,
    /// A follower's log start offset; -1 for a consumer.
    #[serde(skip)]
    #[kafka("5+", default = Offset::NONE)]
    pub log_start_offset: Offset,
    /// Maximum size of this partition's records.
    pub partition_max_bytes: i32,
    /// A follower's data directory; nil for a consumer.
    #[serde(skip)]
    #[kafka("17+", tag = 0)]
    pub replica_directory_id: Uuid,
}

/// Partitions of one topic to remove from the session.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct ForgottenTopic {
    /// The topic's name.
    #[kafka("0-12")]
    pub topic: String,
    /// The topic's ID.
    #[kafka("13+")]
    pub topic_id: TopicId,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    #[kafka("7+")]
    pub error_code: ErrorCode,
    /// The ID of the fetch session; 0 without one.
    #[kafka("7+")]
    pub session_id: i32,
    /// The records, by topic.
    pub responses: Vec<FetchableTopicResponse>,
    /// The addresses of the leaders named above (KIP-951).
    #[kafka("16+", tag = 0)]
    pub node_endpoints: Vec<NodeEndpoint>,
}

/// The records of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct FetchableTopicResponse {
    /// The topic's name.
    #[kafka("0-12")]
    pub topic: String,
    /// The topic's ID.
    #[kafka("13+")]
    pub topic_id: TopicId,
    /// The records, by partition.
    pub partitions: Vec<PartitionData>,
}

/// The records of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct PartitionData {
    /// The partition's number.
    pub partition_index: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// Records below this offset are on every in-sync replica. Only these can be read.
    pub high_watermark: Offset,
    /// Records below this offset don't belong to an open transaction.
    #[kafka("4+", default = Offset::NONE)]
    pub last_stable_offset: Offset,
    /// The offset of the first record that still exists.
    #[kafka("5+", default = Offset::NONE)]
    pub log_start_offset: Offset,
    /// Where the client's log diverges from the leader's, if it does.
    #[kafka("12+", tag = 0)]
    pub diverging_epoch: Option<EpochEndOffset>,
    /// The partition's leader, if it is another broker.
    #[kafka("12+", tag = 1)]
    pub current_leader: Option<LeaderIdAndEpoch>,
    /// Aborted transactions in these records, if only committed ones were requested.
    #[kafka("4+", nullable = "4+")]
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
    /// A replica closer to the consumer, or -1 (KIP-392).
    #[kafka("11+")]
    pub preferred_read_replica: BrokerId,
    /// Complete batches. The first contains `fetch_offset`, and may start before it.
    pub records: Records,
}

/// The end of a leader epoch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EpochEndOffset {
    /// The leader epoch.
    #[kafka(default = LeaderEpoch::NONE)]
    pub epoch: LeaderEpoch,
    /// The offset after its last record.
    #[kafka(default = Offset::NONE)]
    pub end_offset: Offset,
}

/// An aborted transaction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct AbortedTransaction {
    /// The producer's ID.
    pub producer_id: i64,
    /// The offset of its first record.
    pub first_offset: Offset,
}
