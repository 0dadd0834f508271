//! DeleteTopics, by name or by ID (KIP-516).
//!
//! An internal topic is deleted only if the request has both its name and its ID. Kafka refuses such a request, so none
//! of its clients sends one.

use std::collections::HashMap;

use tokio::time::Instant;

use crate::{Replicas, Session, change_partitions, wait_time, with_error};
use klamm_actors::tier::still_uploading;
use klamm_engine::metadata::change::{Decided, Intent};
use klamm_engine::metadata::delete_topics::{TopicRef, find};
use klamm_engine::metadata::internal_topics::InternalTopic;
use klamm_engine::metadata::{MetadataCommand, MetadataImage};
use klamm_model::{ErrorCode, Operation, Refusal, Resource, TopicId};
use klamm_protocol::delete_topics::{DeletableTopicResult, DeleteTopicState, Request, Response};

/// First version with THROTTLING_QUOTA_EXCEEDED.
const QUOTA_VERSION: i16 = 5;

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let (cluster, deadline) = (
        &*replicas.cluster,
        Instant::now() + wait_time(request.timeout_ms),
    );
    // The response needs the names of the topics, which a later image doesn't have.
    let image = cluster.image();
    let mut requested = distinct(request.topics);
    let refs = requested.iter_mut().map(|requested| {
        if !replicas.settings.deletes_topics {
            let message = "Topic deletion is disabled (topics.delete_topic_enable).";
            return Err(Refusal::new(ErrorCode::TopicDeletionDisabled, message));
        }
        let topic = topic_ref(&image, requested)?;
        match &topic {
            TopicRef::Name(name) => check_name(session, &image, name)?,
            TopicRef::Id(_) | TopicRef::Confirmed(_) => {
                check_id(session, &image, &mut requested.topic)?;
            }
        }
        Ok(topic)
    });
    let mut refs = Vec::from_iter(refs);
    let found = refs
        .iter()
        .flatten()
        .filter_map(|topic| find(&image, topic).ok());
    let saved = (replicas.tiers).prepare_deletion(found.map(|topic| topic.id).collect(), deadline);
    let saved = saved.await;
    for part in &mut refs {
        let id = part
            .as_ref()
            .ok()
            .and_then(|topic| Some(find(&image, topic).ok()?.id));
        match (&saved, id) {
            (Err(refusal), Some(_)) => *part = Err(refusal.clone()),
            (Ok(Some(saved)), Some(id)) if saved.late.contains(&id) => {
                *part = Err(still_uploading())
            }
            _ => {}
        }
    }
    let over_quota = session.over_quota(QUOTA_VERSION);
    let decided = change_partitions(cluster, session, over_quota, Intent::Apply, refs);
    let results = requested.into_iter().zip(decided.await);
    if let Ok(Some(saved)) = saved {
        replicas.tiers.finish_deletion(saved).await;
    }
    Response {
        responses: results
            .map(|(requested, decided)| result(&image, requested.topic, decided))
            .collect(),
        ..Default::default()
    }
}

/// A topic of the request.
struct RequestedTopic {
    topic: DeleteTopicState,
    is_repeated: bool,
}

/// Removes repeated topics, and marks those that remain.
fn distinct(topics: Vec<DeleteTopicState>) -> Vec<RequestedTopic> {
    let mut requested = Vec::<RequestedTopic>::with_capacity(topics.len());
    let mut places = HashMap::new();
    for topic in topics {
        let key = (topic.name.clone(), topic.topic_id);
        let place = *places.entry(key).or_insert(requested.len());
        match requested.get_mut(place) {
            Some(known) => known.is_repeated = true,
            None => requested.push(RequestedTopic {
                topic,
                is_repeated: false,
            }),
        }
    }
    requested
}

fn topic_ref(image: &MetadataImage, requested: &RequestedTopic) -> Result<TopicRef, Refusal> {
    let invalid = |message| Err(crate::invalid(message));
    match (&requested.topic.name, requested.topic.topic_id) {
        (None, TopicId::NONE) => invalid("Neither topic name nor id were specified."),
        (Some(_), TopicId::NONE) if requested.is_repeated => invalid("Duplicate topic name."),
        (Some(name), TopicId::NONE) => Ok(TopicRef::Name(name.clone())),
        (Some(name), id) if InternalTopic::of(name, id).is_none() => {
            invalid("You may not specify both topic name and topic id.")
        }
        _ if requested.is_repeated => invalid("Duplicate topic id."),
        (Some(name), id) => match image.topic(id) {
            Some(topic) if topic.name.as_str() == name => Ok(TopicRef::Confirmed(id)),
            _ => Err(ErrorCode::UnknownTopicId.into()),
        },
        (None, id) => Ok(TopicRef::Id(id)),
    }
}

fn require(session: &Session, operation: Operation, name: &str) -> Result<(), Refusal> {
    session
        .guard
        .require_unless(Operation::Delete, operation, Resource::topic(name))
}

/// A caller that may only describe the topic learns that it doesn't exist.
fn check_name(session: &Session, image: &MetadataImage, name: &str) -> Result<(), Refusal> {
    let may_describe = || session.allows(Operation::Describe, Resource::topic(name));
    match require(session, Operation::Delete, name) {
        // An ACL can deny it although Delete implies it.
        Ok(()) if !may_describe() => require(session, Operation::Describe, name),
        Err(_) if may_describe() && image.topic_by_name(name).is_none() => {
            Err(ErrorCode::UnknownTopicOrPartition.into())
        }
        checked => checked,
    }
}

/// A refused caller gets the topic's name only if it may describe the topic.
fn check_id(
    session: &Session,
    image: &MetadataImage,
    requested: &mut DeleteTopicState,
) -> Result<(), Refusal> {
    let Some(topic) = image.topic(requested.topic_id) else {
        // The controller may know it already, and would delete it unchecked.
        return match session.allows(Operation::Delete, Resource::CLUSTER) {
            true => Ok(()),
            false => Err(ErrorCode::UnknownTopicId.into()),
        };
    };
    let name = topic.name.as_str();
    match require(session, Operation::Delete, name) {
        Ok(()) => Ok(()),
        Err(refusal) if session.allows(Operation::Describe, Resource::topic(name)) => {
            requested.name = Some(name.to_owned());
            Err(refusal)
        }
        Err(refusal) => Err(refusal.code.into()),
    }
}

fn result(
    image: &MetadataImage,
    requested: DeleteTopicState,
    decided: Decided,
) -> DeletableTopicResult {
    let DeleteTopicState {
        mut name,
        mut topic_id,
    } = requested;
    if let Ok(commands) = &decided {
        let deleted = commands.iter().find_map(|command| match command {
            MetadataCommand::DeleteTopic { id } => Some(*id),
            _ => None,
        });
        topic_id = deleted.unwrap_or(TopicId::NONE);
        name = name.or_else(|| image.topic(topic_id).map(|topic| topic.name.to_string()));
    }
    with_error!(decided.err(), DeletableTopicResult, name: name, topic_id: topic_id)
}
