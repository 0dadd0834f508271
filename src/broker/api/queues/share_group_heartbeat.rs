//! ShareGroupHeartbeat (KIP-932). A member is given partitions only when their state exists.

use std::time::Duration;

use tokio::time::timeout;

use super::state::enable_share_groups;
use crate::groups::consumer_group_heartbeat::by_topic;
use crate::{ApiContext, Session, invalid, with_error};
use klamm_engine::group::{
    self, Answer, ConsumerHeartbeatRequest, JOIN_EPOCH, LEAVE_EPOCH, Partitions,
};
use klamm_engine::share;
use klamm_model::{ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::consumer_group_heartbeat::Assignment;
use klamm_protocol::share_group_heartbeat::{Request, Response};

/// How long a heartbeat waits for the share coordinator.
const STATE_WAIT_MAX: Duration = Duration::from_millis(500);

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let response = heartbeat(context, request, session).await;
    response.unwrap_or_else(|refusal| with_error!(refusal, Response))
}

async fn heartbeat(
    context: &ApiContext,
    request: Request,
    session: &Session,
) -> Result<Response, Refusal> {
    check(&request, session)?;
    enable_share_groups(context).await?;
    let (id, is_full) = (&*request.group_id, request.subscribed_topic_names.is_some());
    let heartbeat = group::Request::ShareHeartbeat(ConsumerHeartbeatRequest {
        group: id.into(),
        member: request.member_id.into(),
        epoch: request.member_epoch,
        rack: request.rack_id.map(Into::into),
        topic_names: request
            .subscribed_topic_names
            .map(|it| it.into_iter().map(Into::into).collect()),
        owned: Some(Partitions::default()),
        client_id: session.client_id(),
        client_host: session.host(),
        image: context.cluster.image(),
        ..Default::default()
    });
    let Answer::ConsumerHeartbeat(answer) = context.coordinators.ask_group(id, heartbeat).await?
    else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    let answer = answer?;
    let is_news = is_full || answer.epoch != request.member_epoch;
    if let Some(assigned) = answer.assignment.as_ref().filter(|it| !it.is_empty()) {
        // With every heartbeat, so that members recover if their state is lost.
        if !initialize(context, id, assigned).await && is_news {
            return Err(ErrorCode::CoordinatorLoadInProgress.into());
        }
    }
    Ok(Response {
        member_id: Some(answer.member.to_string()),
        member_epoch: answer.epoch,
        heartbeat_interval_ms: answer.heartbeat_interval_ms,
        assignment: answer.assignment.filter(|_| is_news).map(|it| Assignment {
            topic_partitions: by_topic(&it),
        }),
        ..Default::default()
    })
}

fn check(request: &Request, session: &Session) -> Result<(), Refusal> {
    session.require(Operation::Read, Resource::group(&request.group_id))?;
    let names = request
        .subscribed_topic_names
        .as_deref()
        .unwrap_or_default();
    for name in names {
        session.require(Operation::Describe, Resource::topic(name))?;
    }
    match request.member_epoch {
        JOIN_EPOCH if names.is_empty() => Err(invalid(
            "SubscribedTopicNames must be set in first request.",
        )),
        epoch if epoch < LEAVE_EPOCH => Err(invalid("MemberEpoch is invalid.")),
        _ => Ok(()),
    }
}

/// Returns whether the topics of these partitions have state now.
async fn initialize(context: &ApiContext, group: &str, assigned: &Partitions) -> bool {
    let (image, group) = (context.cluster.image(), group.into());
    let topics = assigned
        .by_topic()
        .filter_map(|(id, _)| Some((id, image.topic(id)?.partitions.len() as i32)));
    let done = context
        .coordinators
        .shares
        .insist(&group, share::Operation::Initialize(topics.collect()));
    matches!(timeout(STATE_WAIT_MAX, done).await, Ok(Ok(_)))
}
