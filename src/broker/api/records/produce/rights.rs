//! The rights that a producer needs: on its topics, and on its transactional id.

use crate::{Cluster, Session};
use klamm_model::{ErrorCode, Operation, Refusal, Resource, TopicName};
use klamm_protocol::produce::{Request, TopicProduceData};
use klamm_record::BatchHeader;

/// Fails unless the caller may write the topic, and records the access in the audit. Returns the name that belongs to the
/// topic's id, if the request has one.
#[inline]
pub(super) fn check_topic(
    cluster: &Cluster,
    session: &Session,
    topic: &TopicProduceData,
) -> Result<Option<TopicName>, Refusal> {
    let guard = &session.guard;
    let name_of_id = guard.require_topic(Operation::Write, &topic.name, topic.topic_id)?;
    let name = name_of_id.as_ref().map_or(&*topic.name, TopicName::as_str);
    cluster.check_not_private(session, Operation::Write, name)?;
    cluster.check_not_writing_audit(session, name)?;
    guard.audit_access(Operation::Write, name);
    Ok(name_of_id)
}

/// Fails if a batch belongs to a transaction that the caller may not write. The batches decide whether there is one,
/// since a partition looks at them, and not at the request's transactional id.
pub(super) fn check_transaction(session: &Session, request: &Request) -> Result<(), Refusal> {
    if !session.guard.checks_acls() || !has_transactional_batch(request) {
        return Ok(());
    }
    match &request.transactional_id {
        Some(id) => session.require(Operation::Write, Resource::transactional_id(id)),
        None if session.guard.enforces_acls() => Err(Refusal::new(
            ErrorCode::TransactionalIdAuthorizationFailed,
            "a batch is transactional, but the request has no transactional id",
        )),
        None => Ok(()),
    }
}

/// A partition that has several batches in the request is refused later, so the first one is enough.
fn has_transactional_batch(request: &Request) -> bool {
    let mut partitions = request.topic_data.iter().flat_map(|it| &it.partition_data);
    partitions.any(|data| {
        BatchHeader::decode(&data.records.0).is_ok_and(|it| it.attributes.is_transactional())
    })
}
