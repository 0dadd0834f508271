//! AddPartitionsToTxn. The response is sent when the coordinator has committed the partitions. As in Kafka, one that
//! doesn't exist, or that the caller may not write, fails the whole request.

use super::transaction_errors::{FENCED_VERSION, code_for_client};
use crate::topics::audit_topic::is_audit_topic;
use crate::{Cluster, Coordinators, Session};
use klamm_engine::metadata::internal_topics::is_coordinator_topic;
use klamm_engine::metadata::{MetadataImage, mirror_source};
use klamm_engine::transaction::{self, AddPartitions};
use klamm_model::{
    ErrorCode, Operation, ProducerIdentity, Resource, TRANSACTIONS_TOPIC, TopicPartition,
};
use klamm_protocol::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    Request, Response,
};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let image = coordinators.cluster.image();
    let id = &request.transactional_id;
    let of_id = session.require(Operation::Write, Resource::transactional_id(id));
    let of_id = of_id.map_err(|refusal| refusal.code);
    let rights = request.topics.iter();
    let rights = rights
        .map(|topic| of_id.and_then(|()| check_write(&coordinators.cluster, session, &topic.name)));
    let rights: Vec<_> = rights.collect();
    let lookup = |right: Result<(), ErrorCode>, topic: &str, partition: i32| {
        right.and_then(|()| find(&image, topic, partition))
    };
    let found = request
        .topics
        .iter()
        .zip(&rights)
        .flat_map(|(topic, right)| {
            let numbers = topic.partitions.iter();
            numbers.map(move |number| lookup(*right, &topic.name, *number))
        });
    let producer = ProducerIdentity {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let for_known = match of_id.and_then(|()| found.collect()) {
        Ok(partitions) => add(coordinators, id, producer, partitions, session).await,
        Err(_) => ErrorCode::OperationNotAttempted,
    };
    let result = |(AddPartitionsToTxnTopic { name, partitions }, right)| {
        let result = |partition_index| AddPartitionsToTxnPartitionResult {
            partition_index,
            error_code: lookup(right, &name, partition_index)
                .err()
                .unwrap_or(for_known),
        };
        let results = partitions.into_iter().map(result).collect();
        AddPartitionsToTxnTopicResult { name, results }
    };
    Response {
        results: request.topics.into_iter().zip(rights).map(result).collect(),
        ..Default::default()
    }
}

/// As in Kafka, no ACL allows this for an internal topic.
fn check_write(cluster: &Cluster, session: &Session, topic: &str) -> Result<(), ErrorCode> {
    if session.guard.enforces_acls() && is_coordinator_topic(topic) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let allowed = session.require(Operation::Write, Resource::topic(topic));
    let allowed =
        allowed.and_then(|()| cluster.check_not_private(session, Operation::Write, topic));
    allowed.map_err(|refusal| refusal.code)
}

/// A partition that a transaction can have.
pub fn find(
    image: &MetadataImage,
    topic: &str,
    partition: i32,
) -> Result<TopicPartition, ErrorCode> {
    let known = image.topic_by_name(topic);
    if topic == TRANSACTIONS_TOPIC || known.is_some_and(|it| is_audit_topic(it)) {
        return Err(ErrorCode::InvalidTopicException);
    }
    // The transaction's marker would take an offset of the source. With this code all clients ask again.
    if known.is_some_and(|it| mirror_source(&it.configs).is_some()) {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    let known = known.filter(|it| it.partition(partition).is_some());
    let topic = known
        .ok_or(ErrorCode::UnknownTopicOrPartition)?
        .name
        .clone();
    Ok(TopicPartition { topic, partition })
}

/// Asks the coordinator, and returns the code for the client.
pub async fn add(
    coordinators: &Coordinators,
    transactional_id: &str,
    producer: ProducerIdentity,
    partitions: Vec<TopicPartition>,
    session: &Session,
) -> ErrorCode {
    let add = AddPartitions {
        producer,
        partitions,
        connection: Some(session.connection),
    };
    let request = transaction::Request::AddPartitions(transactional_id.into(), add);
    match coordinators.transactions.ask(request).await {
        Ok(_) => ErrorCode::None,
        Err(refusal) => code_for_client(&refusal, session, FENCED_VERSION),
    }
}
