//! The parts of the broker that requests use.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Session;
use crate::ShareSessions;
use crate::activity::Activity;
use crate::produce::SchemaValidator;
use crate::{FetchSessions, InternalTopics, ProducerIds};
use klamm_actors::balance::Balancing;
use klamm_actors::client_sockets::ClientSockets;
use klamm_actors::controller::ControllerHandle;
use klamm_actors::group_coordinator::GroupCoordinators;
use klamm_actors::integrity::Integrity;
use klamm_actors::log_dir::LogDir;
use klamm_actors::partition::{PartitionHandle, Partitions};
use klamm_actors::peer::Peers;
use klamm_actors::share::Shares;
use klamm_actors::status::Registry;
use klamm_actors::thread_pool::ThreadPool;
use klamm_actors::tier::{TieredLog, Tiers};
use klamm_actors::transactions::Transactions;
use klamm_engine::group;
use klamm_engine::metadata::broker_configs::StaticConfig;
use klamm_engine::metadata::{BrokerDefaults, MetadataImage, VERSION_OF_TRANSACTIONS};
use klamm_model::{BrokerId, ClusterId, ErrorCode, Refusal, TopicName, Uptime};
use klamm_protocol::Encoding;
use klamm_security::Security;

/// The parts of the broker that requests use. All connections share it, and the dispatcher hands most handlers just
/// one part.
pub struct ApiContext {
    /// The metadata and the controller.
    pub cluster: Arc<Cluster>,
    /// Authentication, authorization, audit and quotas.
    pub security: Arc<Security>,
    /// The logs on this broker.
    pub replicas: Replicas,
    /// Groups and transactions.
    pub coordinators: Coordinators,
    /// For [`ApiContext::ensure_internal_topic`].
    pub internal_topics: InternalTopics,
    /// The broker's actors, for DescribeActors.
    pub registry: Registry,
    /// What the broker remembers of its last hour.
    pub activity: Arc<Activity>,
    /// The sockets of clients, which a slow broker shuts down.
    pub clients: Arc<ClientSockets>,
    /// Cancelled when the broker stops. Then requests stop waiting, and no new ones are accepted.
    pub stopping: CancellationToken,
}

/// The cluster as this broker sees it.
pub struct Cluster {
    /// This broker.
    pub node: BrokerId,
    /// Requests that are meant for another cluster are refused.
    pub id: ClusterId,
    /// The id for Kafka's clients: `cluster.kafka_id`, or else the same.
    pub kafka_id: ClusterId,
    /// The start of this process, for its uptime.
    pub started: Uptime,
    /// The committed metadata, as far as this node has received it.
    pub images: watch::Receiver<Arc<MetadataImage>>,
    /// Forwards changes to the active controller, wherever it is.
    pub controller: ControllerHandle,
    /// Explains what the active controller moves by itself.
    pub balancing: Balancing,
    /// The links to the other nodes. `None` for a single node.
    pub peers: Option<Peers>,
}

/// This broker's replicas, and what writing and reading them needs.
pub struct Replicas {
    /// The metadata and the controller.
    pub cluster: Arc<Cluster>,
    /// The settings for all listeners.
    pub settings: ApiSettings,
    /// The leaders and followers.
    pub partitions: Partitions,
    /// The data directory, for DescribeLogDirs.
    pub log_dir: LogDir,
    /// Verifies the logs, and knows which are damaged.
    pub integrity: Integrity,
    /// The records in the bucket.
    pub tiers: Arc<Tiers>,
    /// The threads that check compressed batches.
    pub checkers: ThreadPool,
    /// The threads that copy and verify large reads from the page cache, so that producers wait for neither.
    pub readers: ThreadPool,
    /// For topics that validate their records.
    pub schemas: Arc<dyn SchemaValidator>,
    /// The limits for all fetch sessions together (KIP-227).
    pub fetch_sessions: Arc<FetchSessions>,
}

/// This broker's coordinators.
pub struct Coordinators {
    /// The metadata and the controller.
    pub cluster: Arc<Cluster>,
    /// The group coordinators on this broker.
    pub groups: GroupCoordinators,
    /// The transaction coordinators on this broker, and the way to those on others.
    pub transactions: Transactions,
    /// The share-partitions on this broker, and the way to their coordinators.
    pub shares: Arc<Shares>,
    /// The members that fetch from them.
    pub share_sessions: Arc<ShareSessions>,
    /// The block of producer ids that this broker assigns from.
    pub producer_ids: ProducerIds,
    /// Ends the waiting for other members of a group.
    pub stopping: CancellationToken,
}

/// The settings for requests of all listeners.
pub struct ApiSettings {
    /// `topics.auto_create_topics_enable`.
    pub auto_create_topics: bool,
    /// `topics.delete_topic_enable`.
    pub deletes_topics: bool,
    /// The maximum size of a batch that fits in a frame to followers and consumers. A topic's limit may be higher.
    pub batch_bytes_max: usize,
    /// The default of the topics' `max.message.bytes`: `log.message_max_bytes`, up to `batch_bytes_max`.
    pub message_max_bytes: usize,
    /// From the config file. [`Replicas::defaults`] adds the dynamic configs.
    pub defaults: BrokerDefaults,
    /// For each listener for Kafka's clients: the name of its endpoints, and its name in Kafka's configs.
    pub kafka_listeners: Vec<(String, String)>,
    /// Whether the config makes this node one of the cluster's first voters.
    pub is_founder: bool,
    /// The other configs of this broker, for DescribeConfigs.
    pub static_configs: Vec<StaticConfig>,
}

impl Cluster {
    /// The id by which this client knows the cluster.
    pub(crate) fn id_for(&self, session: &Session) -> &str {
        match session.listener.encoding {
            Encoding::Kafka => &self.kafka_id.0,
            Encoding::MessagePack => &self.id.0,
        }
    }

    /// Whether a request that names this id is meant for this cluster.
    pub(crate) fn has_id(&self, id: &str) -> bool {
        id == self.id.0 || id == self.kafka_id.0
    }

    /// The current metadata.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.images.borrow().clone()
    }

    /// Fails until all nodes have agreed that logs may have transactions, which the creation of `__transaction_state`
    /// brings about.
    pub(crate) fn check_transactions_enabled(&self) -> Result<(), Refusal> {
        match self.image().metadata_version() >= VERSION_OF_TRANSACTIONS {
            true => Ok(()),
            false => Err(ErrorCode::NotCoordinator.into()),
        }
    }
}

impl Coordinators {
    /// Sends a request to the group's coordinator, if it is on this broker. For requests that wait for other members:
    /// they end when the broker stops.
    pub(crate) async fn ask_group(
        &self,
        group: &str,
        request: group::Request,
    ) -> Result<group::Answer, ErrorCode> {
        tokio::select! {
            answer = self.groups.ask(group, request) => answer,
            () = self.stopping.cancelled() => Err(ErrorCode::NotCoordinator),
        }
    }
}

impl Replicas {
    /// This broker's current configs, which topics and groups inherit.
    pub fn defaults(&self) -> BrokerDefaults {
        let cluster = &self.cluster;
        self.settings
            .defaults
            .as_of(&cluster.image(), Some(cluster.node))
    }

    /// This broker's replica of a partition. A follower refuses requests that only a leader can answer.
    pub(crate) fn replica(&self, topic: &str, partition: i32) -> Result<PartitionHandle, Refusal> {
        let directory = self.partitions.current();
        let handle = directory
            .topic_of(&self.cluster.image(), topic)
            .and_then(|local| local.partitions.get(&partition));
        handle
            .cloned()
            .ok_or_else(|| self.no_replica(topic, partition))
    }

    /// The same replica, with the records that are only in the bucket.
    pub(crate) fn log(&self, topic: &str, partition: i32) -> Result<TieredLog<'_>, Refusal> {
        Ok(self.tiers.log(self.replica(topic, partition)?))
    }

    /// The reason why this broker has no replica of a partition. It doesn't contain the topic's name, since a request
    /// may have a name of a megabyte and ten thousand partitions.
    pub(crate) fn no_replica(&self, topic: &str, partition: i32) -> Refusal {
        if let Err(reason) = topic.parse::<TopicName>() {
            return Refusal::new(ErrorCode::InvalidTopicException, reason);
        }
        match self.cluster.image().topic_by_name(topic) {
            None => Refusal::new(
                ErrorCode::UnknownTopicOrPartition,
                "the topic doesn't exist",
            ),
            Some(known) if known.partition(partition).is_none() => Refusal::new(
                ErrorCode::UnknownTopicOrPartition,
                format!("the topic has no partition {partition}"),
            ),
            Some(_) => Refusal::new(
                ErrorCode::NotLeaderOrFollower,
                format!(
                    "broker {} isn't the leader of partition {partition}",
                    self.cluster.node
                ),
            ),
        }
    }
}
