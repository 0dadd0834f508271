//! StreamsGroupHeartbeat: joins a streams group, stays in it or leaves it (KIP-1071). Null means that a value is unchanged.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The application's ID.
    pub group_id: String,
    /// Chosen by the member, for its lifetime.
    pub member_id: String,
    /// 0: join; -1: leave; -2: a static member leaves temporarily; otherwise that of the last response.
    pub member_epoch: i32,
    /// That of the last response.
    pub endpoint_information_epoch: i32,
    /// The ID of a static member.
    pub instance_id: Option<String>,
    /// The client's rack.
    pub rack_id: Option<String>,
    /// How long the member may take to give up tasks; -1 if unchanged.
    #[kafka("0+", default = -1)]
    pub rebalance_timeout_ms: i32,
    /// Only sent to join.
    pub topology: Option<Topology>,
    /// The tasks that the member runs. The three lists are sent together.
    pub active_tasks: Option<Vec<TaskIds>>,
    /// The tasks whose state it copies.
    pub standby_tasks: Option<Vec<TaskIds>>,
    /// Empty.
    pub warmup_tasks: Option<Vec<TaskIds>>,
    /// The same for all threads of an instance.
    pub process_id: Option<String>,
    /// Where the instance answers queries.
    pub user_endpoint: Option<Endpoint>,
    /// The instance's location, for placing standby tasks.
    pub client_tags: Option<Vec<KeyValue>>,
    /// How far it has read the changelogs.
    pub task_offsets: Option<Vec<TaskOffset>>,
    /// Where the changelogs end.
    pub task_end_offsets: Option<Vec<TaskOffset>>,
    /// Whether all members shall stop.
    pub shutdown_application: bool,
}

/// The topics that each part of an application reads and writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Topology {
    /// Chosen by the application.
    pub epoch: i32,
    /// The parts.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Subtopology {
    /// At most 15 bytes.
    pub subtopology_id: String,
    /// The users' topics that it reads.
    pub source_topics: Vec<String>,
    /// Must be empty.
    pub source_topic_regex: Vec<String>,
    /// The topics that have its state.
    pub state_changelog_topics: Vec<TopicInfo>,
    /// The internal topics that it writes.
    pub repartition_sink_topics: Vec<String>,
    /// The internal topics that it reads.
    pub repartition_source_topics: Vec<TopicInfo>,
    /// The inputs that it joins.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// Inputs that need the same number of partitions, as indexes of the subtopology's lists.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct CopartitionGroup {
    /// The indexes of the users' topics.
    pub source_topics: Vec<i16>,
    /// Empty.
    pub source_topic_regex: Vec<i16>,
    /// The indexes of the internal topics.
    pub repartition_source_topics: Vec<i16>,
}

/// An internal topic of an application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicInfo {
    /// The topic's name.
    pub name: String,
    /// 0: as many as the topology needs.
    pub partitions: i32,
    /// 0: the brokers' default.
    pub replication_factor: i16,
    /// The topic's configs.
    pub topic_configs: Vec<KeyValue>,
}

/// A config or a tag.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct KeyValue {
    /// Its name.
    pub key: String,
    /// Its value.
    pub value: String,
}

/// Where an instance answers queries.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Endpoint {
    /// A name or an address.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// Tasks of one subtopology.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TaskIds {
    /// The subtopology's ID.
    pub subtopology_id: String,
    /// The tasks' numbers.
    pub partitions: Vec<i32>,
}

/// A position in a task's changelogs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TaskOffset {
    /// The subtopology's ID.
    pub subtopology_id: String,
    /// The task's number.
    pub partition: i32,
    /// The sum over its changelogs.
    pub offset: i64,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The member's ID.
    pub member_id: String,
    /// The member's new epoch.
    pub member_epoch: i32,
    /// Time until the next heartbeat, in milliseconds.
    pub heartbeat_interval_ms: i32,
    /// Unused.
    #[kafka("0")]
    pub acceptable_recovery_lag_legacy: i32,
    /// How often the member shall report its offsets.
    pub task_offset_interval_ms: i32,
    /// The lag at which a task's state counts as restored.
    #[kafka("1+", default = -1)]
    pub acceptable_recovery_lag: i64,
    /// Empty if all is well.
    #[kafka("0+", default = Some(Vec::new()))]
    pub status: Option<Vec<Status>>,
    /// The tasks that the member shall run.
    pub active_tasks: Option<Vec<TaskIds>>,
    /// The tasks whose state it shall copy.
    pub standby_tasks: Option<Vec<TaskIds>>,
    /// Empty.
    pub warmup_tasks: Option<Vec<TaskIds>>,
    /// Always false.
    #[kafka("1+")]
    pub topology_description_required: bool,
    /// Changes with the next field.
    pub endpoint_information_epoch: i32,
    /// One for each endpoint.
    pub partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>>,
}

/// A condition that doesn't fail the heartbeat.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Status {
    /// 0: stale topology; 1: missing sources; 2: wrong partitions; 3: missing internal topics; 4: shutdown; 5: delayed; 6: missing tags.
    pub status_code: i8,
    /// A human-readable message.
    pub status_detail: String,
}

/// The input partitions of one instance's tasks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct EndpointToPartitions {
    /// Where it answers queries.
    pub user_endpoint: Endpoint,
    /// The partitions of its active tasks.
    pub active_partitions: Vec<TopicPartition>,
    /// The partitions of its standby tasks.
    pub standby_partitions: Vec<TopicPartition>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: String,
    /// The partitions' numbers.
    pub partitions: Vec<i32>,
}
