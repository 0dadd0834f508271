//! The metadata image: the committed state of the cluster as of one command.
//!
//! Cloning an image only copies a few reference counts. So every node publishes its latest image, and readers can keep
//! one as long as they like, without locks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::VERSION_OF_FENCING;
use super::remote::RemoteState;
use super::topics::Topics;
use super::voters::Voters;
use super::{
    METADATA_VERSION, MetadataCommand, Partition, ProposalId, ReplicaCounts, Topic, TopicDelta,
};
use crate::access::Access;
use crate::health::Cause;
use crate::quota::Quotas;
use klamm_model::{
    BrokerId, ClusterId, Collect, DirectoryId, Incarnation, PartitionId, TopicId, TopicPartition,
    host_port,
};

/// The listener on which nodes are clients of each other. Its endpoint is a node's address for the other nodes. Earlier
/// builds don't register one, but its clients reach brokers by their ids, so any other endpoint can stand in for it in
/// responses.
pub const NODE_LISTENER: &str = "node";

/// The address of a broker on one of its listeners.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// `native`, `kafka`, …
    pub listener: String,
    /// The advertised host: a name or an IP address, without brackets.
    pub host: String,
    /// The advertised port.
    pub port: u16,
}

impl Endpoint {
    /// `host:port`, with an IPv6 address in brackets.
    pub fn address(&self) -> String {
        host_port(&self.host, self.port)
    }
}

/// Identifies a registration of a broker. It is the image's version at the time of the registration, so a later
/// registration always has a higher epoch (KIP-631).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct BrokerEpoch(pub i64);

impl fmt::Display for BrokerEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The state of a broker (KIP-631, KIP-841).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BrokerState {
    /// It can be a leader and be in sync.
    #[default]
    Unfenced,
    /// It doesn't respond, or has just registered. It leads no partition and is in no ISR.
    Fenced,
    /// It keeps serving until it has handed over its leaderships. It joins no ISR any more.
    ShuttingDown,
}

impl BrokerState {
    pub(super) fn is_unfenced(&self) -> bool {
        *self == BrokerState::Unfenced
    }
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Broker {
    /// From the broker's config file. It stays the same after a restart.
    pub id: BrokerId,
    /// Generated when the broker last started.
    pub incarnation: Incarnation,
    /// Requests with an earlier epoch are refused.
    pub epoch: BrokerEpoch,
    /// One for each listener.
    pub endpoints: Vec<Endpoint>,
    /// Kafka's `broker.rack`. Replicas are spread over racks, and consumers fetch from their own rack (KIP-392).
    pub rack: Option<String>,
    /// From metadata version 2 on, a new incarnation starts fenced.
    #[serde(default)]
    pub state: BrokerState,
    /// The latest metadata version that the broker's build supports; it also supports all earlier ones. `None` for
    /// builds that don't report it. Those support the cluster's current version. See [`super::metadata_version`].
    #[serde(default)]
    pub metadata_version_max: Option<u16>,
    /// Why this run of the broker is much slower than its peers, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slowness: Option<Cause>,
}

impl Broker {
    /// The command that gives the broker this state.
    pub fn changed_to(&self, state: BrokerState) -> MetadataCommand {
        MetadataCommand::ChangeBrokerState {
            id: self.id,
            epoch: self.epoch,
            state,
            slowness: self.slowness,
        }
    }

    /// Whether the broker is fenced.
    pub fn is_fenced(&self) -> bool {
        self.state == BrokerState::Fenced
    }

    /// The endpoint on the listener with this name. `None` if the broker has no such listener.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        let is_wanted = |it: &&Endpoint| it.listener == listener || listener == NODE_LISTENER;
        self.endpoints.iter().find(is_wanted)
    }

    /// Where the other nodes reach it, as `host:port`. `None` if it hasn't registered that.
    pub fn peer_address(&self) -> Option<String> {
        let endpoint = self
            .endpoints
            .iter()
            .find(|it| it.listener == NODE_LISTENER);
        endpoint.map(Endpoint::address)
    }
}

/// How many deleted topics the image remembers. Replay depends on this number, so changing it requires a new metadata
/// version.
pub(super) const DELETED_TOPICS_KEPT_MAX: usize = 10_000;

/// All metadata as of one command. Only [`MetadataImage::replay`] changes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredImage", into = "StoredImage")]
pub struct MetadataImage {
    pub(super) cluster_id: Option<ClusterId>,
    pub(super) metadata_version: u16,
    /// The number of replayed commands, including those without effect.
    pub(super) version: u64,
    pub(super) brokers: Arc<BTreeMap<BrokerId, Arc<Broker>>>,
    pub(super) topics: Topics,
    pub(super) next_producer_id: i64,
    /// The newest is last. At most [`DELETED_TOPICS_KEPT_MAX`].
    pub(super) deleted_topics: Arc<VecDeque<TopicId>>,
    /// The last proposal of each proposer. See [`super::Proposal`].
    pub(super) last_proposals: Arc<BTreeMap<BrokerId, ProposalId>>,
    pub(super) readmitted: Arc<BTreeMap<BrokerId, DirectoryId>>,
    /// The dynamic configs of each broker. The key `None` holds the cluster-wide defaults.
    pub(super) broker_configs: Arc<BrokerConfigs>,
    pub(super) group_configs: Arc<ConfigsByName>,
    pub(super) metrics_subscriptions: Arc<ConfigsByName>,
    pub(super) access: Arc<Access>,
    pub(super) quotas: Arc<Quotas>,
    pub(super) voters: Option<Arc<Voters>>,
    /// The copies of the metadata that were voters.
    pub(super) retired_directories: Arc<BTreeSet<DirectoryId>>,
    /// The highest node id that was given out.
    pub(super) reserved_node_id: Option<BrokerId>,
    /// Whether a build with the balancer has founded the cluster.
    pub(super) balances_by_default: bool,
    pub(super) remote: Arc<RemoteState>,
}

type BrokerConfigs = BTreeMap<Option<BrokerId>, BTreeMap<String, String>>;
pub(super) type ConfigsByName = BTreeMap<String, BTreeMap<String, String>>;

impl Default for MetadataImage {
    /// The image before the first command.
    fn default() -> Self {
        MetadataImage::from(StoredImage {
            metadata_version: METADATA_VERSION,
            ..StoredImage::default()
        })
    }
}

impl MetadataImage {
    /// The id of the cluster. `None` until the cluster is bootstrapped.
    pub fn cluster_id(&self) -> Option<&ClusterId> {
        self.cluster_id.as_ref()
    }

    /// The metadata version that the cluster has agreed on. See [`super::MetadataCommand`].
    pub fn metadata_version(&self) -> u16 {
        self.metadata_version
    }

    /// The number of commands that this image results from. It never decreases.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Whether both images have the same topics; the partitions may differ. `false` may also mean that it is unknown.
    pub fn has_same_topics(&self, other: &MetadataImage) -> bool {
        self.topics.has_same_names(&other.topics)
    }

    /// The topics that were created, changed or deleted since an earlier image, by ascending id. It takes a time in
    /// proportion to the changes, unless a snapshot was installed in between.
    pub fn topics_changed_since<'a>(
        &'a self,
        earlier: &'a MetadataImage,
    ) -> impl Iterator<Item = TopicDelta<'a>> {
        self.topics.changed_since(&earlier.topics)
    }

    /// The broker with this id, which may be fenced. `None` if it isn't registered.
    pub fn broker(&self, id: BrokerId) -> Option<&Arc<Broker>> {
        self.brokers.get(&id)
    }

    /// Whether the broker is registered with exactly this incarnation.
    pub fn has_registered(&self, id: BrokerId, incarnation: Incarnation) -> bool {
        self.broker(id)
            .is_some_and(|broker| broker.incarnation == incarnation)
    }

    /// All registered brokers, by ascending id.
    pub fn brokers(&self) -> impl ExactSizeIterator<Item = &Arc<Broker>> {
        self.brokers.values()
    }

    /// Whether the broker can be a leader and be in sync. `false` for an unregistered broker.
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.broker(id).is_some_and(|b| b.state.is_unfenced())
    }

    /// Whether a broker is active that was fenced or slow in an earlier image.
    pub fn has_activated_since(&self, earlier: &MetadataImage) -> bool {
        let is_new = |broker: &Arc<Broker>| self.is_fit(broker.id) && !earlier.is_fit(broker.id);
        !Arc::ptr_eq(&self.brokers, &earlier.brokers) && self.brokers().any(is_new)
    }

    /// Whether the broker is registered, but can neither be a leader nor be in sync.
    pub(super) fn is_held_back(&self, id: BrokerId) -> bool {
        self.broker(id).is_some_and(|b| !b.state.is_unfenced())
    }

    /// Whether the metadata version supports broker fencing and partition epochs.
    pub(super) fn has_fencing(&self) -> bool {
        self.metadata_version >= VERSION_OF_FENCING
    }

    /// The topic with this name. Accepts any string; there is never a topic with an illegal name.
    pub fn topic_by_name(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.named(name)
    }

    /// The topic with this id. `None` if it never existed or was deleted.
    pub fn topic(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.topics.get(id)
    }

    /// All topics, by ascending name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.in_order_of_names()
    }

    /// All topics by id, which avoids the lookups by name.
    pub(crate) fn topics_by_id(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.in_order_of_ids()
    }

    /// Whether the topic existed and was deleted. Its data may be removed only if this is true: an unknown topic proves
    /// nothing, and the image forgets the oldest deletions.
    pub fn was_deleted(&self, id: TopicId) -> bool {
        self.topic(id).is_none() && self.deleted_topics.iter().rev().any(|it| *it == id)
    }

    /// The number of topics, including internal ones.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// The number of partitions of all topics.
    pub fn partition_count(&self) -> usize {
        self.topics.partition_count()
    }

    /// How many replicas are assigned to the broker.
    pub fn replica_counts(&self, broker: BrokerId) -> ReplicaCounts {
        let counts = self.topics.replica_counts().get(&broker);
        counts.copied().unwrap_or_default()
    }

    /// The brokers that replicas are assigned to, including unregistered ones.
    pub fn brokers_with_replicas(&self) -> impl Iterator<Item = BrokerId> + '_ {
        self.topics.replica_counts().keys().copied()
    }

    /// The partition with this id. `None` if there is no such topic or partition.
    pub fn partition(&self, id: PartitionId) -> Option<&Partition> {
        self.topic(id.topic_id)?.partition(id.partition)
    }

    /// A partition with its topic's name. `None` if the topic doesn't exist.
    pub fn name_of(&self, id: PartitionId) -> Option<TopicPartition> {
        let (topic, partition) = (self.topic(id.topic_id)?.name.clone(), id.partition);
        Some(TopicPartition { topic, partition })
    }

    /// Of all topics.
    pub fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.topics_by_id().flat_map(|topic| topic.partition_ids())
    }

    /// All partitions that have a replica on the broker.
    pub fn partitions_on(
        &self,
        broker: BrokerId,
    ) -> impl Iterator<Item = (PartitionId, &Arc<Topic>, &Partition)> {
        self.topics_by_id().flat_map(move |topic| {
            let all = topic.partitions.numbered();
            all.filter(move |(_, partition)| partition.replicas.contains(&broker))
                .map(move |(number, partition)| (topic.partition_id(number), topic, partition))
        })
    }

    /// The directory id with which a voter was readmitted. `None` if it never was.
    pub fn readmitted(&self, voter: BrokerId) -> Option<DirectoryId> {
        self.readmitted.get(&voter).copied()
    }

    /// The voters. `None` if they are still those that founded the cluster.
    pub fn voters(&self) -> Option<&Arc<Voters>> {
        self.voters.as_ref()
    }

    /// Whether this copy of the metadata was removed from the voters.
    pub fn is_retired(&self, directory: DirectoryId) -> bool {
        self.retired_directories.contains(&directory)
    }

    /// The first producer id that isn't allocated yet.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }

    /// The users, ACLs and roles. Later images have the same `Arc` until it changes, or a snapshot is installed.
    pub fn access(&self) -> &Arc<Access> {
        &self.access
    }

    /// The client quotas. Later images have the same `Arc` until one of them changes, or a snapshot is installed.
    pub fn quotas(&self) -> &Arc<Quotas> {
        &self.quotas
    }
}

/// The serialised form of the image, without derived data. A field that is added later has `#[serde(default)]`.
#[derive(Default, Serialize, Deserialize)]
struct StoredImage {
    cluster_id: Option<ClusterId>,
    metadata_version: u16,
    version: u64,
    brokers: Vec<Arc<Broker>>,
    topics: Vec<Arc<Topic>>,
    next_producer_id: i64,
    last_proposals: Arc<BTreeMap<BrokerId, ProposalId>>,
    #[serde(default)]
    deleted_topics: Arc<VecDeque<TopicId>>,
    #[serde(default)]
    readmitted: Arc<BTreeMap<BrokerId, DirectoryId>>,
    #[serde(default)]
    broker_configs: Arc<BrokerConfigs>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    balances_by_default: bool,
    #[serde(default, skip_serializing_if = "Access::is_empty")]
    access: Arc<Access>,
    #[serde(default, skip_serializing_if = "Quotas::is_empty")]
    quotas: Arc<Quotas>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    voters: Option<Arc<Voters>>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    retired_directories: Arc<BTreeSet<DirectoryId>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reserved_node_id: Option<BrokerId>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    group_configs: Arc<ConfigsByName>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    metrics_subscriptions: Arc<ConfigsByName>,
    #[serde(default, skip_serializing_if = "RemoteState::is_unused")]
    remote: Arc<RemoteState>,
}

impl From<StoredImage> for MetadataImage {
    fn from(stored: StoredImage) -> MetadataImage {
        MetadataImage {
            cluster_id: stored.cluster_id,
            metadata_version: stored.metadata_version,
            version: stored.version,
            brokers: Arc::new(stored.brokers.into_iter().map(|b| (b.id, b)).collect_map()),
            topics: stored.topics.into_iter().collect(),
            next_producer_id: stored.next_producer_id,
            last_proposals: stored.last_proposals,
            deleted_topics: stored.deleted_topics,
            readmitted: stored.readmitted,
            broker_configs: stored.broker_configs,
            group_configs: stored.group_configs,
            metrics_subscriptions: stored.metrics_subscriptions,
            access: stored.access,
            quotas: stored.quotas,
            voters: stored.voters,
            retired_directories: stored.retired_directories,
            reserved_node_id: stored.reserved_node_id,
            balances_by_default: stored.balances_by_default,
            remote: stored.remote,
        }
    }
}

impl From<MetadataImage> for StoredImage {
    fn from(image: MetadataImage) -> StoredImage {
        StoredImage {
            cluster_id: image.cluster_id,
            metadata_version: image.metadata_version,
            version: image.version,
            brokers: image.brokers.values().cloned().collect(),
            topics: image.topics.in_order_of_ids().cloned().collect(),
            next_producer_id: image.next_producer_id,
            last_proposals: image.last_proposals,
            deleted_topics: image.deleted_topics,
            readmitted: image.readmitted,
            broker_configs: image.broker_configs,
            group_configs: image.group_configs,
            metrics_subscriptions: image.metrics_subscriptions,
            access: image.access,
            quotas: image.quotas,
            voters: image.voters,
            retired_directories: image.retired_directories,
            reserved_node_id: image.reserved_node_id,
            balances_by_default: image.balances_by_default,
            remote: image.remote,
        }
    }
}
