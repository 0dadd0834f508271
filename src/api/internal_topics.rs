//! The topics of coordinators: `__consumer_offsets` and `__transaction_state`. Each is created when a client first looks
//! for a coordinator of its kind.

use tokio::sync::Mutex;

use super::create_topics::await_leaders;
use super::ApiContext;
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::VERSION_OF_TRANSACTIONS;
use klamm_engine::transaction::TRANSACTIONS_TOPIC;
use klamm_model::{ErrorCode, Refusal, TopicId};

/// The maximum time until its partitions have leaders.
const CREATION_TIMEOUT_MS: i32 = 5_000;
/// As in Kafka. Small segments are compacted earlier, so that coordinators load faster.
const SEGMENT_BYTES: &str = "104857600";

/// The settings with which an internal topic is created.
pub struct InternalTopic {
    name: &'static str,
    partitions: i32,
    replication_factor: i16,
    configs: Vec<(&'static str, String)>,
    /// Locked while a request creates the topic.
    creating: Mutex<()>,
}

impl InternalTopic {
    /// The topic is compacted, so that it keeps the last record of each key. It gets at most one replica for each node.
    pub fn new(
        name: &'static str,
        partitions: i32,
        replication_factor: i16,
        nodes: usize,
    ) -> InternalTopic {
        InternalTopic {
            name,
            partitions,
            replication_factor: replication_factor.min(i16::try_from(nodes).unwrap_or(i16::MAX)),
            configs: vec![
                ("cleanup.policy", "compact".into()),
                ("segment.bytes", SEGMENT_BYTES.into()),
            ],
            creating: Mutex::default(),
        }
    }

    /// Protects the topic from the cluster's defaults: it needs so many in-sync replicas, but not more than it has, and
    /// has no unclean elections.
    pub fn durable(mut self, replicas: i16) -> InternalTopic {
        self.configs.extend([
            (
                "min.insync.replicas",
                replicas.min(self.replication_factor).to_string(),
            ),
            ("unclean.leader.election.enable", "false".into()),
            ("compression.type", "uncompressed".into()),
        ]);
        self
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) fn new_topic(&self) -> NewTopic {
        let configs = self.configs.iter();
        NewTopic {
            name: self.name.to_owned(),
            id: TopicId::random(),
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            assignments: Vec::new(),
            configs: configs
                .map(|(name, value)| ((*name).to_owned(), Some(value.clone())))
                .collect(),
        }
    }

    /// Creates the topic if it doesn't exist.
    pub(crate) async fn ensure(&self, context: &ApiContext) -> Result<(), Refusal> {
        let exists = || context.image().topic_by_name(self.name).is_some();
        if exists() {
            return Ok(());
        }
        let _guard = self.creating.lock().await;
        if exists() {
            return Ok(());
        }
        check_creatable(context, self.name)?;
        let change = Change::CreateTopics(vec![self.new_topic()]);
        match context.controller.change_one(change).await {
            Ok(commands) => {
                await_leaders(context, &[Ok(commands)], CREATION_TIMEOUT_MS).await;
                Ok(())
            }
            Err(refusal) if refusal.code == ErrorCode::TopicAlreadyExists => Ok(()),
            Err(refusal) => Err(refusal),
        }
    }
}

/// An active controller of an earlier build would create `__transaction_state` as an ordinary topic.
pub fn check_creatable(context: &ApiContext, name: &str) -> Result<(), Refusal> {
    match name {
        TRANSACTIONS_TOPIC => context
            .image()
            .check_brokers_support(VERSION_OF_TRANSACTIONS),
        _ => Ok(()),
    }
}
