//! DeleteShareGroupOffsets: deletes the state that a share group without members has for some topics.

use serde_json::{Value, json};

use super::delete_state;
use crate::{Coordinators, Session, with_error};
use klamm_model::{Collect, ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::delete_share_group_offsets::*;
use klamm_security::audit::{ChangeEvent, ITEMS_MAX, text};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let response = delete(coordinators, request, session).await;
    response.unwrap_or_else(|refusal| with_error!(refusal, Response))
}

async fn delete(
    coordinators: &Coordinators,
    request: Request,
    session: &Session,
) -> Result<Response, Refusal> {
    session.require(Operation::Delete, Resource::group(&request.group_id))?;
    let (image, group) = (coordinators.cluster.image(), request.group_id.into());
    let stored = coordinators.shares.list(&group).await?;
    let stored = stored.iter().map(|it| it.partition.topic_id).collect_set();
    let find = |name: &str| {
        session.require(Operation::Read, Resource::topic(name))?;
        let id = image
            .topic_by_name(name)
            .map(|it| it.id)
            .filter(|id| stored.contains(id));
        id.ok_or_else(|| {
            Refusal::new(
                ErrorCode::UnknownTopicOrPartition,
                "The group has no offsets of this topic.",
            )
        })
    };
    let responses = Vec::from_iter(request.topics.into_iter().map(
        |RequestTopic { topic_name }| match find(&topic_name) {
            Ok(topic_id) => ResponseTopic {
                topic_name,
                topic_id,
                ..Default::default()
            },
            Err(refusal) => with_error!(refusal, ResponseTopic, topic_name: topic_name),
        },
    ));
    let deleted = responses.iter().filter(|it| it.error_code.is_ok());
    let names: Value = deleted
        .clone()
        .take(ITEMS_MAX + 1)
        .map(|it| &*it.topic_name)
        .collect();
    let event = ChangeEvent::new(
        "delete_share_offsets",
        json!({ "group": text(&group), "topics": names }),
    );
    let mut audited = session.guard.begin_changes(|| [event]).saved().await;
    let outcome = delete_state(
        coordinators,
        &group,
        Some(deleted.map(|it| it.topic_id).collect()),
    )
    .await;
    audited.finish(outcome.err().unwrap_or_default());
    outcome?;
    Ok(Response {
        responses,
        ..Default::default()
    })
}
