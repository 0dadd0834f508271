//! AddOffsetsToTxn: AddPartitionsToTxn for the group's partition of `__consumer_offsets`.

use super::add_partitions_to_txn::{add, find};
use crate::{ApiContext, Session};
use klamm_model::{
    ErrorCode, OFFSETS_TOPIC, Operation, ProducerIdentity, Refusal, Resource, TopicPartition,
};
use klamm_protocol::add_offsets_to_txn::{Request, Response};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let added = add_group(context, &request, session).await;
    Response {
        error_code: added.unwrap_or_else(|refusal| refusal.code),
        ..Default::default()
    }
}

/// Returns the coordinator's code.
async fn add_group(
    context: &ApiContext,
    request: &Request,
    session: &Session,
) -> Result<ErrorCode, Refusal> {
    let (id, group) = (&request.transactional_id, &request.group_id);
    session.require(Operation::Write, Resource::transactional_id(id))?;
    session.require(Operation::Read, Resource::group(group))?;
    let producer = ProducerIdentity {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let partition = partition_of(context, group).await;
    let partitions = vec![partition.ok_or(ErrorCode::CoordinatorNotAvailable)?];
    Ok(add(&context.coordinators, id, producer, partitions, session).await)
}

/// The producer may be the first client that has a group.
async fn partition_of(context: &ApiContext, group: &str) -> Option<TopicPartition> {
    context.ensure_internal_topic(OFFSETS_TOPIC).await.ok()?;
    let partition = context.coordinators.groups.partition_of(group)?;
    find(&context.cluster.image(), OFFSETS_TOPIC, partition).ok()
}
