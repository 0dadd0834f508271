//! StreamsGroupDescribe: the topologies, members and tasks of streams groups (KIP-1071).

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use super::streams_group_heartbeat::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Request {
    /// The groups' IDs.
    pub group_ids: Vec<String>,
    /// Whether to return what the caller may do with each group.
    pub include_authorized_operations: bool,
    /// Asks for the graph of processors (KIP-1331), which Klamm doesn't store.
    #[kafka("1+")]
    pub include_topology_description: bool,
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    pub throttle_time_ms: i32,
    /// One for each group, in the order of the request.
    pub groups: Vec<DescribedGroup>,
}

/// A streams group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct DescribedGroup {
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// A human-readable error message.
    pub error_message: Option<String>,
    /// The group's ID.
    pub group_id: String,
    /// Empty, NotReady, Assigning, Reconciling or Stable.
    pub group_state: String,
    /// The group epoch.
    pub group_epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// Null after an error.
    pub topology: Option<Topology>,
    /// All members.
    pub members: Vec<Member>,
    /// A bit for each allowed operation, if requested.
    #[kafka("0+", default = i32::MIN)]
    pub authorized_operations: i32,
    /// Always null.
    #[kafka("1+")]
    pub topology_description: Option<TopologyDescription>,
    /// 0: not requested; 1: not stored.
    #[kafka("1+")]
    pub topology_description_status: i8,
    /// The name of the assignor.
    #[kafka("1+")]
    pub assignor_name: Option<String>,
}

/// The topics that each part of an application reads and writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Topology {
    /// Chosen by the application.
    pub epoch: i32,
    /// The parts.
    pub subtopologies: Option<Vec<Subtopology>>,
}

/// A part of a topology.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Subtopology {
    /// The subtopology's ID.
    pub subtopology_id: String,
    /// The users' topics that it reads.
    pub source_topics: Vec<String>,
    /// The internal topics that it writes.
    pub repartition_sink_topics: Vec<String>,
    /// The topics that have its state.
    pub state_changelog_topics: Vec<TopicInfo>,
    /// The internal topics that it reads.
    pub repartition_source_topics: Vec<TopicInfo>,
}

/// A thread of an application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Member {
    /// The member's ID.
    pub member_id: String,
    /// The member's epoch.
    pub member_epoch: i32,
    /// The ID of a static member.
    pub instance_id: Option<String>,
    /// The client's rack.
    pub rack_id: Option<String>,
    /// The client's ID.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// The epoch of the topology that it joined with.
    pub topology_epoch: i32,
    /// The same for all threads of an instance.
    pub process_id: String,
    /// Where the instance answers queries.
    pub user_endpoint: Option<Endpoint>,
    /// The instance's location.
    pub client_tags: Vec<KeyValue>,
    /// How far it has read the changelogs.
    pub task_offsets: Vec<TaskOffset>,
    /// Where the changelogs end.
    pub task_end_offsets: Vec<TaskOffset>,
    /// Its current tasks.
    pub assignment: Assignment,
    /// The tasks that it is to get.
    pub target_assignment: Assignment,
    /// Always false.
    pub is_classic: bool,
}

/// The tasks of a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct Assignment {
    /// Those that it runs.
    pub active_tasks: Vec<TaskIds>,
    /// Those whose state it copies.
    pub standby_tasks: Vec<TaskIds>,
    /// Empty.
    pub warmup_tasks: Vec<TaskIds>,
}

/// Never sent, so its fields are omitted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct TopologyDescription {}
