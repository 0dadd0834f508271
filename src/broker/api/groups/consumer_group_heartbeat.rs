//! ConsumerGroupHeartbeat (KIP-848). The response is sent when the group's state that it shows is committed.

use uuid::Uuid;

use crate::{Coordinators, Session, with_error};
use klamm_engine::group::{
    self, Answer, ConsumerHeartbeatAnswer, ConsumerHeartbeatRequest, JOIN_EPOCH, Partitions,
};
use klamm_model::{ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::consumer_group_heartbeat::{Assignment, Request, Response, TopicPartitions};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    if let Err(refusal) = check_rights(session, &request) {
        return refused(refusal, String::new());
    }
    let group = request.group_id.clone();
    let member_id = request.member_id.clone();
    let heartbeat = group::Request::ConsumerHeartbeat(heartbeat(coordinators, request, session));
    let answer = match coordinators.ask_group(&group, heartbeat).await {
        Ok(Answer::ConsumerHeartbeat(answer)) => answer,
        Ok(_) => Err(ErrorCode::UnknownServerError.into()),
        Err(code) => Err(code.into()),
    };
    match answer {
        Ok(answer) => response(answer),
        Err(refusal) => refused(refusal, member_id),
    }
}

/// The coordinator checks the topics of a regular expression.
fn check_rights(session: &Session, request: &Request) -> Result<(), Refusal> {
    session.require(Operation::Read, Resource::group(&request.group_id))?;
    let mut names = request.subscribed_topic_names.iter().flatten();
    names.try_for_each(|name| session.require(Operation::Describe, Resource::topic(name)))
}

fn heartbeat(
    coordinators: &Coordinators,
    request: Request,
    session: &Session,
) -> ConsumerHeartbeatRequest {
    let has_no_id = request.member_id.is_empty() && request.may_lack_an_id;
    let names = request.subscribed_topic_names;
    ConsumerHeartbeatRequest {
        group: request.group_id.into(),
        member: match has_no_id && request.member_epoch == JOIN_EPOCH {
            true => Uuid::new_v4().to_string().into(),
            false => request.member_id.into(),
        },
        epoch: request.member_epoch,
        instance: request.instance_id.map(Into::into),
        rack: request.rack_id.map(Into::into),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        topic_names: names.map(|names| names.into_iter().map(Into::into).collect()),
        topic_regex: request.subscribed_topic_regex.map(Into::into),
        assignor: request.server_assignor.map(Into::into),
        owned: request.topic_partitions.map(|topics| {
            let owned = topics.into_iter().flat_map(|topic| {
                let numbers = topic.partitions.into_iter();
                numbers.map(move |number| (topic.topic_id, number))
            });
            owned.collect()
        }),
        client_id: session.client_id(),
        client_host: session.host(),
        image: coordinators.cluster.image(),
        viewer: session.guard.viewer(),
    }
}

fn response(answer: ConsumerHeartbeatAnswer) -> Response {
    Response {
        member_id: Some(answer.member.to_string()),
        member_epoch: answer.epoch,
        heartbeat_interval_ms: answer.heartbeat_interval_ms,
        assignment: answer.assignment.map(|assigned| Assignment {
            topic_partitions: by_topic(&assigned),
        }),
        ..Default::default()
    }
}

pub fn by_topic(partitions: &Partitions) -> Vec<TopicPartitions> {
    let topics = partitions.by_topic();
    let topics = topics.map(|(topic_id, numbers)| TopicPartitions {
        topic_id,
        partitions: numbers.iter().copied().collect(),
    });
    topics.collect()
}

fn refused(refusal: Refusal, member_id: String) -> Response {
    with_error!(refusal, Response, member_id: Some(member_id).filter(|id| !id.is_empty()))
}
