//! AlterShareGroupOffsets: resets a share group that has no members.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::state::{change_while_empty, enable_share_groups};
use crate::{ApiContext, Session, invalid, with_error};
use klamm_engine::share;
use klamm_model::{ErrorCode, Offset, Operation, PartitionId, Refusal, Resource, TopicId};
use klamm_protocol::alter_share_group_offsets::*;
use klamm_security::audit::{ChangeEvent, ITEMS_MAX, text};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let response = alter(context, request, session).await;
    response.unwrap_or_else(|refusal| with_error!(refusal, Response))
}

async fn alter(
    context: &ApiContext,
    request: Request,
    session: &Session,
) -> Result<Response, Refusal> {
    session.require(Operation::Read, Resource::group(&request.group_id))?;
    let (image, mut response, mut starts) = (
        context.cluster.image(),
        Response::default(),
        BTreeMap::new(),
    );
    for RequestTopic {
        topic_name,
        partitions,
    } in request.topics
    {
        let right = session.require(Operation::Read, Resource::topic(&topic_name));
        let topic_id = image
            .topic_by_name(&topic_name)
            .filter(|_| right.is_ok())
            .map_or(TopicId::NONE, |it| it.id);
        let mut add = |partition, start| {
            right.clone()?;
            let id = PartitionId {
                topic_id,
                partition,
            };
            image
                .partition(id)
                .ok_or(ErrorCode::UnknownTopicOrPartition)?;
            if start < Offset::NONE {
                return Err(invalid("a start offset can't be below -1"));
            }
            starts.insert(id, start);
            Ok(())
        };
        let partitions = partitions.into_iter().map(|it| {
            let refusal = add(it.partition_index, it.start_offset).err();
            with_error!(refusal, ResponsePartition, partition_index: it.partition_index)
        });
        response.responses.push(ResponseTopic {
            topic_name,
            topic_id,
            partitions: partitions.collect(),
        });
    }
    reset(context, session, &request.group_id, starts).await?;
    Ok(response)
}

async fn reset(
    context: &ApiContext,
    session: &Session,
    group: &str,
    starts: BTreeMap<PartitionId, Offset>,
) -> Result<(), Refusal> {
    enable_share_groups(context).await?;
    let image = context.cluster.image();
    let known = starts
        .iter()
        .filter_map(|(id, start)| Some((image.topic(id.topic_id)?, id.partition, start)));
    let mut topics = Vec::from_iter(
        known
            .clone()
            .map(|(it, ..)| (it.id, it.partitions.len() as i32)),
    );
    topics.dedup();
    let offsets: Value = known
        .take(ITEMS_MAX + 1)
        .map(|(topic, partition, start)| (format!("{}-{partition}", topic.name), start.0))
        .collect();
    let event = ChangeEvent::new(
        "reset_share_offsets",
        json!({ "group": text(group), "offsets": offsets }),
    );
    let mut audited = session.guard.begin_changes(|| [event]).saved().await;
    let reset = |mark| share::Operation::Reset(mark, topics, Vec::from_iter(starts));
    let outcome = change_while_empty(&context.coordinators, &group.into(), reset).await;
    audited.finish(outcome.err().unwrap_or_default());
    Ok(outcome?)
}
