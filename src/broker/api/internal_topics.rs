//! Creates the [internal topics](klamm_engine::metadata::internal_topics), each at its first use.

use std::collections::BTreeMap;

use tokio::sync::Mutex;

use super::ApiContext;
use crate::topics::create_topics::await_leaders;
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::internal_topics::{
    INTERNAL_TOPICS, InternalTopic, InternalTopicSettings,
};
use klamm_model::{Collect, ErrorCode, Refusal, TopicId};

/// The longest wait for the leaders of a new topic's partitions.
const CREATION_TIMEOUT_MS: i32 = 5_000;

/// What this node needs to create internal topics.
pub struct InternalTopics {
    settings: InternalTopicSettings,
    /// By name. Locked while a request creates that topic.
    creating: BTreeMap<&'static str, Mutex<()>>,
}

impl InternalTopics {
    /// `settings` come from the node's config.
    pub fn new(settings: InternalTopicSettings) -> InternalTopics {
        let locks = INTERNAL_TOPICS.iter().map(|it| (it.name, Mutex::default()));
        InternalTopics {
            settings,
            creating: locks.collect_map(),
        }
    }
}

impl ApiContext {
    /// Creates an internal topic unless it exists. Fails if a user's topic has its name.
    pub async fn ensure_internal_topic(&self, name: &str) -> Result<(), Refusal> {
        let topic = InternalTopic::named(name).ok_or(ErrorCode::InvalidTopicException)?;
        let id = || self.cluster.image().topic_by_name(name).map(|it| it.id);
        if id().is_none() {
            let _creating = self.internal_topics.creating[name].lock().await;
            if id().is_none() {
                self.create_internal_topic(topic).await?;
            }
        }
        match id() {
            Some(id) if InternalTopic::of(name, id).is_none() => Err(Refusal::new(
                ErrorCode::TopicAlreadyExists,
                "a user has created a topic with this name; delete it, and the brokers create theirs",
            )),
            // This node's metadata are behind, so it can't tell whose topic it is.
            None if topic.protection.is_by_id() => Err(ErrorCode::UnknownTopicOrPartition.into()),
            _ => Ok(()),
        }
    }

    /// The nodes in the config count even before they have registered.
    fn internal_topic_settings(&self) -> InternalTopicSettings {
        let mut settings = self.internal_topics.settings;
        let registered = i16::try_from(self.cluster.image().brokers().len());
        settings.nodes = settings.nodes.max(registered.unwrap_or(i16::MAX));
        settings
    }

    async fn create_internal_topic(&self, topic: &InternalTopic) -> Result<(), Refusal> {
        self.check_creatable(topic)?;
        let new = topic.new_topic(&self.internal_topic_settings(), TopicId::random());
        let change = Change::CreateTopics(vec![new]);
        match self.cluster.controller.change_one(change).await {
            Ok(commands) => await_leaders(self, &[Ok(commands)], CREATION_TIMEOUT_MS).await,
            Err(refusal) if refusal.code == ErrorCode::TopicAlreadyExists => {}
            Err(refusal) => return Err(refusal),
        }
        Ok(())
    }

    /// If a request creates an internal topic, fills in the settings that it leaves open as the brokers would. With the
    /// defaults for other topics, its records would expire.
    pub(crate) fn with_internal_settings(&self, mut topic: NewTopic) -> Result<NewTopic, Refusal> {
        let Some(declared) = InternalTopic::compacted(&topic.name) else {
            return Ok(topic);
        };
        self.check_creatable(declared)?;
        let own = declared.new_topic(&self.internal_topic_settings(), topic.id);
        if topic.assignments.is_empty() && topic.partitions == -1 {
            topic.partitions = own.partitions;
        }
        if topic.assignments.is_empty() && topic.replication_factor == -1 {
            topic.replication_factor = own.replication_factor;
        }
        for config in own.configs {
            if topic.configs.iter().all(|(name, _)| *name != config.0) {
                topic.configs.push(config);
            }
        }
        Ok(topic)
    }

    /// An active controller of an earlier build would create some internal topics as ordinary ones.
    fn check_creatable(&self, topic: &InternalTopic) -> Result<(), Refusal> {
        let check = |version| self.cluster.image().check_brokers_support(version);
        topic.metadata_version.map_or(Ok(()), check)
    }
}
