//! DescribeTransactions: the state of transactional ids whose coordinator is on this broker.

use std::collections::HashSet;

use crate::{Coordinators, Session};
use klamm_engine::transaction::{self, Answer, TransactionMetadata};
use klamm_model::{ErrorCode, Operation, Resource, TopicPartition};
use klamm_protocol::describe_transactions::{Request, Response, TopicData, TransactionState};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let mut response = Response::default();
    let mut seen = HashSet::new();
    for id in request
        .transactional_ids
        .iter()
        .filter(|id| seen.insert(*id))
    {
        let mut state = match find(coordinators, session, id).await {
            Ok(metadata) => describe(&metadata),
            Err(error_code) => TransactionState {
                error_code,
                ..Default::default()
            },
        };
        let may_describe =
            |topic: &str| session.allows(Operation::Describe, Resource::topic(topic));
        state.topics.retain(|it| may_describe(&it.topic));
        let transactional_id = id.clone();
        (response.transaction_states).push(TransactionState {
            transactional_id,
            ..state
        });
    }
    response
}

async fn find(
    coordinators: &Coordinators,
    session: &Session,
    id: &str,
) -> Result<Box<TransactionMetadata>, ErrorCode> {
    let allowed = session.require(Operation::Describe, Resource::transactional_id(id));
    allowed.map_err(|refusal| refusal.code)?;
    if id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let describe = transaction::Request::Describe(id.into());
    match coordinators.transactions.ask(describe).await {
        Ok(Answer::Described(known)) => known.ok_or(ErrorCode::TransactionalIdNotFound),
        Ok(_) => Err(ErrorCode::UnknownServerError),
        Err(refusal) => Err(refusal.code),
    }
}

fn describe(metadata: &TransactionMetadata) -> TransactionState {
    let partitions: Vec<&TopicPartition> = metadata.partitions.iter().collect();
    let topics = partitions
        .chunk_by(|a, b| a.topic == b.topic)
        .map(|of_topic| TopicData {
            topic: of_topic[0].topic.to_string(),
            partitions: of_topic.iter().map(|it| it.partition).collect(),
        });
    TransactionState {
        transaction_state: metadata.state.name().to_owned(),
        transaction_timeout_ms: metadata.timeout_ms,
        transaction_start_time_ms: metadata.started,
        producer_id: metadata.producer.id,
        producer_epoch: metadata.producer.epoch,
        topics: topics.collect(),
        timed_out: metadata.has_timed_out(),
        ..Default::default()
    }
}
