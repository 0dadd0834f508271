//! DeleteTopics: deletes topics by name or by id (KIP-516).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::protection::check_deletable;
use super::{MetadataCommand, MetadataImage, Refusal, Topic};
use klamm_model::{ErrorCode, TopicId};

/// A topic in a request. The name can be any string that a client sends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TopicRef {
    /// Requests before version 6 of the API only have names.
    Name(String),
    /// Identifies exactly this topic, not a later one of the same name.
    Id(TopicId),
    /// The same, from a caller who knows that it is an internal topic. No other reference deletes one.
    Confirmed(TopicId),
}

/// Decides each topic of a request separately. The results are in the order of the request. A topic that occurs twice
/// isn't deleted: a client that lists it by id and by name may not know that both are the same topic.
pub fn delete_topics(image: &MetadataImage, request: &[TopicRef]) -> Vec<Decided> {
    let deletable = |requested: &TopicRef| {
        let topic = find(image, requested)?;
        if !matches!(requested, TopicRef::Confirmed(_)) {
            check_deletable(topic)?;
        }
        Ok(topic.id)
    };
    let found: Vec<_> = request.iter().map(deletable).collect();
    let mut times = BTreeMap::<TopicId, usize>::new();
    for id in found.iter().flatten() {
        *times.entry(*id).or_default() += 1;
    }
    let decide = |found: Result<TopicId, Refusal>| match found? {
        id if times[&id] > 1 => {
            let message = format!("The topic with the id {id} appears twice in the request.");
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        }
        id => Ok(vec![MetadataCommand::DeleteTopic { id }]),
    };
    found.into_iter().map(decide).collect()
}

/// The topic that a request means.
pub fn find<'a>(image: &'a MetadataImage, topic: &TopicRef) -> Result<&'a Arc<Topic>, Refusal> {
    match topic {
        TopicRef::Name(name) => image.topic_by_name(name).ok_or_else(|| {
            Refusal::new(
                ErrorCode::UnknownTopicOrPartition,
                "This server does not host this topic-partition.",
            )
        }),
        TopicRef::Id(id) | TopicRef::Confirmed(id) => image.topic(*id).ok_or_else(|| {
            Refusal::new(
                ErrorCode::UnknownTopicId,
                "This server does not host this topic ID.",
            )
        }),
    }
}
