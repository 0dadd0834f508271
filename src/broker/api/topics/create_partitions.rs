//! CreatePartitions: adds partitions to a topic, but not to an internal one. The partition of a group or a transactional
//! id depends on their number, and the schema registry reads only the first one.

use super::create_topics::await_leaders;
use crate::{ApiContext, Session, change_partitions, with_error};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::change::Intent;
use klamm_engine::metadata::create_partitions::NewPartitions;
use klamm_model::{ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::create_partitions::{
    CreatePartitionsTopic, CreatePartitionsTopicResult, Request, Response,
};

/// First version with THROTTLING_QUOTA_EXCEEDED.
const QUOTA_VERSION: i16 = 3;

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let intent = Intent::from_flag(request.validate_only);
    let names: Vec<String> = request.topics.iter().map(|t| t.name.clone()).collect();
    let image = context.cluster.image();
    let mut topics = Vec::new();
    for topic in request.topics {
        let checked = async {
            session.require(Operation::Alter, Resource::topic(&topic.name))?;
            check_key_order(context, session, &image, &topic.name).await?;
            more_partitions(&image, topic)
        };
        topics.push(checked.await);
    }
    let over_quota = session.over_quota(QUOTA_VERSION);
    let decided = change_partitions(&context.cluster, session, over_quota, intent, topics).await;
    if intent == Intent::Apply {
        await_leaders(context, &decided, request.timeout_ms).await;
    }
    let results = names
        .into_iter()
        .zip(decided)
        .map(|(name, decided)| with_error!(decided.err(), CreatePartitionsTopicResult, name: name));
    Response {
        results: results.collect(),
        ..Default::default()
    }
}

/// More partitions give keys other partitions, where their new jobs would overtake the earlier ones. Even an empty queue isn't
/// safe, since producers learn of the change at different times.
async fn check_key_order(
    context: &ApiContext,
    session: &Session,
    image: &MetadataImage,
    name: &str,
) -> Result<(), Refusal> {
    let Some(topic) = image.topic_by_name(name) else {
        return Ok(());
    };
    for group in image.configured_groups().filter(|group| {
        image
            .share_config(group, &context.replicas.settings.defaults)
            .orders_by_key
    }) {
        let read = context
            .coordinators
            .shares
            .list(&group.as_str().into())
            .await;
        let read = read.map_err(|code| {
            Refusal::new(
                code,
                "Can't find out whether a share group reads the topic in the order of its keys.",
            )
        })?;
        // By default, a worker's group has the name of its topic.
        let is_about_to_read = read.is_empty() && group == name;
        if is_about_to_read
            || read
                .iter()
                .any(|state| state.partition.topic_id == topic.id)
        {
            let group = match session.allows(Operation::Describe, Resource::group(group)) {
                true => format!("The share group {group}"),
                false => "A share group".into(),
            };
            let message = format!(
                "{group} reads {name} in the order of its keys, which more partitions would break. Stop the producers, let the group finish its records, and set its klamm.share.ordering=none until the partitions are added."
            );
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
    }
    Ok(())
}

fn more_partitions(
    image: &MetadataImage,
    topic: CreatePartitionsTopic,
) -> Result<NewPartitions, Refusal> {
    if image.compacted_topic(&topic.name).is_some() {
        let message = format!(
            "The number of partitions of the internal topic {} can't change, since the brokers wouldn't find their records.",
            topic.name
        );
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let assignments = topic.assignments;
    Ok(NewPartitions {
        topic: topic.name,
        count: topic.count,
        assignments: assignments.map(|all| all.into_iter().map(|a| a.broker_ids).collect()),
    })
}
