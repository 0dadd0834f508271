//! [`Subscription`]: the topics that a sink reads now.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_connect::{Error, Result, TopicPartition};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::internal_topics::InternalTopic;
use klamm_model::{Operation, Resource, TopicId};

use crate::config::{SinkConfig, Topics};
use crate::task::Attempt;

pub struct Subscription {
    /// The existing topics, each with its id and its number of partitions.
    topics: BTreeMap<String, (TopicId, usize)>,
    /// The latest metadata in which they are the same.
    image: Arc<MetadataImage>,
}

impl Subscription {
    /// Fails if the user may not read one of the topics. Logs the named ones that are missing.
    pub fn current(attempt: &Attempt<'_>, config: &SinkConfig) -> Result<Subscription> {
        let image = attempt.task.host.image();
        let topics = find_topics(attempt, config, &image)?;
        let require = |topic: &String| {
            attempt
                .rights
                .require(Operation::Read, Resource::topic(topic))
        };
        match &config.topics {
            Topics::Named(names) => names.iter().try_for_each(require)?,
            Topics::Matching(_) => topics.keys().try_for_each(require)?,
        }
        if let Topics::Named(names) = &config.topics {
            for name in names.iter().filter(|name| !topics.contains_key(*name)) {
                attempt
                    .errors
                    .warn_of_delay(format_args!("waits for topic {name}, which doesn't exist"));
            }
        }
        Ok(Subscription { topics, image })
    }

    /// Whether a topic was created or deleted since, or has got partitions.
    pub fn is_outdated(&mut self, attempt: &Attempt<'_>, config: &SinkConfig) -> Result<bool> {
        let image = attempt.task.host.image();
        let is_same =
            image.has_same_topics(&self.image) && Arc::ptr_eq(image.access(), self.image.access());
        if !is_same && find_topics(attempt, config, &image)? != self.topics {
            return Ok(true);
        }
        self.image = image;
        Ok(false)
    }

    pub fn topics(&self) -> impl ExactSizeIterator<Item = &str> {
        self.topics.keys().map(String::as_str)
    }

    /// A hash that is the same on all nodes, and changes when the subscription does.
    pub fn fingerprint(&self) -> u32 {
        let topics = self.topics.values();
        let bytes = topics.flat_map(|(id, partitions)| {
            [&id.0.as_bytes()[..], &(*partitions as u32).to_be_bytes()].concat()
        });
        klamm_client::murmur2(&bytes.collect::<Vec<u8>>()) as u32
    }

    /// Looks up an assigned partition. Fails unless its topic is subscribed, since the group's leader may be a client that
    /// assigns what the user may not read.
    pub fn partition(
        &self,
        (topic, partition): &klamm_client::TopicPartition,
    ) -> Result<TopicPartition> {
        let foreign = || {
            Error::retriable(format!(
                "the group has assigned topic {topic}, which the connector doesn't read"
            ))
        };
        let (id, _) = self.topics.get(&**topic).ok_or_else(foreign)?;
        Ok(TopicPartition {
            topic: (&**topic).into(),
            partition: *partition,
            topic_id: id.0.as_u128(),
        })
    }
}

/// As for a client, a pattern matches only the topics that the user may describe.
fn find_topics(
    attempt: &Attempt<'_>,
    config: &SinkConfig,
    image: &MetadataImage,
) -> Result<BTreeMap<String, (TopicId, usize)>> {
    let mut found = BTreeMap::new();
    for topic in image.topics() {
        let name = topic.name.as_str();
        let is_read = match &config.topics {
            Topics::Named(names) => names.contains(name),
            Topics::Matching(pattern) => {
                InternalTopic::of(name, topic.id).is_none()
                    && pattern
                        .matches(name)
                        .map_err(|error| Error::fatal(error).context("topics.regex"))?
                    && attempt.rights.may_describe(name)
            }
        };
        if is_read {
            found.insert(name.to_owned(), (topic.id, topic.partitions.len()));
        }
    }
    Ok(found)
}
