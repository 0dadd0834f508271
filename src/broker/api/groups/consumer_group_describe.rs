//! ConsumerGroupDescribe: the members and assignments of groups in the consumer protocol (KIP-848).

use std::collections::BTreeSet;

use super::describe_groups::explained;
use crate::access::authorized_operations;
use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, DescribedConsumer, DescribedConsumerGroup, Partitions};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{Collect, ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::consumer_group_describe::{
    Assignment, CLASSIC_MEMBER, CONSUMER_MEMBER, DescribedGroup, Member, Request, Response,
    TopicPartitions,
};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    describe_all(
        coordinators,
        request,
        session,
        group::Request::DescribeConsumers,
    )
    .await
}

/// `ask` makes the coordinator's request, for consumer groups or for share groups.
pub async fn describe_all(
    coordinators: &Coordinators,
    request: Request,
    session: &Session,
    ask: fn(group::GroupId) -> group::Request,
) -> Response {
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        let described = describe(
            coordinators,
            session,
            &group_id,
            ask(group_id.as_str().into()),
        )
        .await;
        let mut described = described.unwrap_or_else(|refusal| DescribedGroup {
            error_code: refusal.code,
            error_message: explained(refusal, &group_id),
            group_id,
            ..Default::default()
        });
        if request.include_authorized_operations && described.error_code.is_ok() {
            described.authorized_operations =
                authorized_operations::of_group(session, &described.group_id);
        }
        groups.push(described);
    }
    Response {
        groups,
        ..Default::default()
    }
}

async fn describe(
    coordinators: &Coordinators,
    session: &Session,
    group_id: &str,
    ask: group::Request,
) -> Result<DescribedGroup, Refusal> {
    let described = ask_coordinator(coordinators, session, group_id, ask).await?;
    let image = coordinators.cluster.image();
    let described = group(group_id.to_owned(), described, &image);
    if session.guard.checks_acls() {
        for topic in assigned_topics(&described) {
            session.guard.require_unnamed(Operation::Describe, topic)?;
        }
    }
    Ok(described)
}

/// The coordinator's description of a group, if the caller may have it.
pub(super) async fn ask_coordinator(
    coordinators: &Coordinators,
    session: &Session,
    group_id: &str,
    request: group::Request,
) -> Result<DescribedConsumerGroup, Refusal> {
    session.require(Operation::Describe, Resource::group(group_id))?;
    match coordinators.groups.ask(group_id, request).await? {
        Answer::ConsumersDescribed(described) => Ok(described?),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

/// The topics of which a member has partitions, or will get some.
fn assigned_topics(group: &DescribedGroup) -> BTreeSet<&str> {
    let members = group.members.iter();
    let assignments = members.flat_map(|member| [&member.assignment, &member.target_assignment]);
    let topics = assignments.flat_map(|assignment| &assignment.topic_partitions);
    topics.map(|topic| &*topic.topic_name).collect_set()
}

fn group(
    group_id: String,
    described: DescribedConsumerGroup,
    image: &MetadataImage,
) -> DescribedGroup {
    let members = described.members.into_iter();
    DescribedGroup {
        group_id,
        group_state: described.state.name().to_owned(),
        group_epoch: described.epoch,
        assignment_epoch: described.target_epoch,
        assignor_name: described.assignor.to_owned(),
        members: members.map(|described| member(described, image)).collect(),
        ..Default::default()
    }
}

fn member(described: DescribedConsumer, image: &MetadataImage) -> Member {
    let DescribedConsumer {
        member,
        metadata,
        current,
        target,
    } = described;
    let names = metadata.topic_names.iter();
    Member {
        member_id: member.to_string(),
        instance_id: metadata.instance.map(|name| name.to_string()),
        rack_id: metadata.rack.map(|name| name.to_string()),
        member_epoch: current.epoch,
        client_id: metadata.client_id.to_string(),
        client_host: metadata.client_host.to_string(),
        subscribed_topic_names: names.map(|name| name.to_string()).collect(),
        subscribed_topic_regex: metadata.topic_regex.map(|regex| regex.to_string()),
        assignment: assignment(&current.assigned, image),
        target_assignment: assignment(&target, image),
        member_type: match metadata.classic {
            Some(_) => CLASSIC_MEMBER,
            None => CONSUMER_MEMBER,
        },
    }
}

/// Deleted topics are omitted, since their names aren't known.
fn assignment(partitions: &Partitions, image: &MetadataImage) -> Assignment {
    let topics = partitions.by_topic();
    let topics = topics.filter_map(|(topic_id, numbers)| {
        let topic = image.topic(topic_id)?;
        Some(TopicPartitions {
            topic_id,
            topic_name: topic.name.to_string(),
            partitions: numbers.iter().copied().collect(),
        })
    });
    Assignment {
        topic_partitions: topics.collect(),
    }
}
