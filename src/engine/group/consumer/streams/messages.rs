//! What the requests and answers of a streams group have in addition to those of a consumer group.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Endpoint, InternalTopic, Layout, ServedPartitions, Task, Topology};
use crate::group::{ConsumerHeartbeatAnswer, ConsumerHeartbeatRequest, MemberId};

/// For each task, the sum of the offsets in its changelogs.
pub type TaskOffsets = BTreeMap<Task, i64>;

/// Kafka's StreamsGroupHeartbeat request. `None` means that a value is unchanged.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsHeartbeatRequest {
    /// It has no subscription, and its partitions are tasks.
    pub common: ConsumerHeartbeatRequest,
    /// Only sent to join.
    pub topology: Option<Arc<Topology>>,
    /// See [`StreamsMember::process`].
    pub process: Option<Arc<str>>,
    /// See [`StreamsMember::endpoint`].
    pub endpoint: Option<Endpoint>,
    /// See [`StreamsMember::tags`].
    pub tags: Option<BTreeMap<Arc<str>, Arc<str>>>,
    /// See [`Progress::offsets`].
    pub offsets: Option<TaskOffsets>,
    /// See [`Progress::end_offsets`].
    pub end_offsets: Option<TaskOffsets>,
    /// That of the last answer.
    pub endpoints_epoch: i32,
    /// Whether all members shall stop.
    pub requests_shutdown: bool,
}

/// Kafka's StreamsGroupHeartbeat response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsHeartbeatAnswer {
    /// Its partitions are tasks.
    pub common: ConsumerHeartbeatAnswer,
    /// Empty if all is well.
    pub statuses: Vec<Status>,
    /// The topics to create with the member's rights.
    pub missing_topics: Vec<InternalTopic>,
    /// Changes with `endpoints`.
    pub endpoints_epoch: i32,
    /// `None` if the member has them already.
    pub endpoints: Option<Vec<ServedPartitions>>,
}

/// A condition that a member should know of, but that doesn't fail its heartbeat.
#[derive(Clone, Debug, PartialEq)]
pub struct Status {
    /// For the client.
    pub code: StatusCode,
    /// For its log.
    pub detail: String,
}

/// The kinds of [`Status`], with Kafka's names and numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
    MissingClientTags = 6,
}

impl StatusCode {
    pub(super) fn with(self, detail: String) -> Status {
        Status { code: self, detail }
    }
}

/// The additional data of a member of a streams group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsMember {
    /// The epoch of the topology that it joined with.
    pub topology_epoch: i32,
    /// The same for all threads of an instance of the application.
    pub process: Arc<str>,
    /// Its `application.server`.
    pub endpoint: Option<Endpoint>,
    /// Its `client.tag.…` settings.
    pub tags: BTreeMap<Arc<str>, Arc<str>>,
}

impl StreamsMember {
    /// The approximate size in bytes.
    pub(in crate::group) fn size(&self) -> usize {
        let tags = self
            .tags
            .iter()
            .map(|(name, value)| name.len() + value.len() + 64);
        self.process.len()
            + self.endpoint.as_ref().map_or(0, |it| it.host.len())
            + tags.sum::<usize>()
    }
}

/// What a member has last reported about its state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Progress {
    /// How far it has read the changelogs.
    pub offsets: TaskOffsets,
    /// Where they end.
    pub end_offsets: TaskOffsets,
}

/// The additional data of a streams group, for StreamsGroupDescribe.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DescribedStreams {
    /// As the members have sent it.
    pub topology: Arc<Topology>,
    /// `None` if the topics don't fit the topology.
    pub layout: Option<Layout>,
    /// The progress of the members that have reported it to this coordinator.
    pub progress: BTreeMap<MemberId, Progress>,
}
