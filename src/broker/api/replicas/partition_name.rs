//! The partitions of requests that may contain many.

use std::sync::Arc;

use crate::invalid;
use klamm_model::{ErrorCode, Refusal, TopicName, TopicPartition};

/// The maximum number of partitions in a request.
pub const PARTITIONS_MAX: usize = 100_000;
/// The maximum number of partitions in a change of the metadata.
pub const PARTITIONS_AT_ONCE_MAX: usize = 1_000;

/// A partition as the request names it. The topic's name is shared, since it may be long and have many partitions.
#[derive(Clone, Debug)]
pub struct PartitionName {
    pub topic: Arc<str>,
    pub partition: i32,
}

impl PartitionName {
    /// An invalid name gets the same error as an unknown topic.
    pub fn parse(&self) -> Result<TopicPartition, Refusal> {
        let topic = self.topic.parse::<TopicName>();
        Ok(TopicPartition {
            topic: topic.map_err(|_| Refusal::from(ErrorCode::UnknownTopicOrPartition))?,
            partition: self.partition,
        })
    }
}

/// Fails if a request contains too many partitions.
pub fn check_count(partitions: impl Iterator<Item = usize>) -> Result<(), Refusal> {
    let count: usize = partitions.sum();
    if count <= PARTITIONS_MAX {
        return Ok(());
    }
    let message = format!("A request can contain at most {PARTITIONS_MAX} partitions.");
    Err(invalid(message))
}

/// Groups consecutive results of the same topic.
pub fn by_topic<T>(
    results: impl IntoIterator<Item = (PartitionName, T)>,
) -> Vec<(Arc<str>, Vec<T>)> {
    let mut topics: Vec<(Arc<str>, Vec<T>)> = Vec::new();
    for (name, result) in results {
        match topics.last_mut().filter(|(topic, _)| *topic == name.topic) {
            Some((_, partitions)) => partitions.push(result),
            None => topics.push((name.topic, vec![result])),
        }
    }
    topics
}
