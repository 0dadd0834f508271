//! AddPartitionsToTxn. The response is sent when the coordinator has committed the partitions. As in Kafka, one that
//! doesn't exist fails the whole request.

use super::transaction_errors::{code_for_client, FENCED_VERSION};
use super::{ApiContext, Session};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::transaction::{self, AddPartitions, TRANSACTIONS_TOPIC};
use klamm_model::{ErrorCode, ProducerIdentity, TopicPartition};
use klamm_protocol::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    Request, Response,
};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let image = context.image();
    let found = request.topics.iter().flat_map(|topic| {
        let numbers = topic.partitions.iter();
        numbers.map(|number| find(&image, &topic.name, *number))
    });
    let producer = ProducerIdentity {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let for_known = match found.collect() {
        Ok(partitions) => {
            add(
                context,
                &request.transactional_id,
                producer,
                partitions,
                session,
            )
            .await
        }
        Err(_) => ErrorCode::OperationNotAttempted,
    };
    let result = |AddPartitionsToTxnTopic { name, partitions }| {
        let result = |partition_index| AddPartitionsToTxnPartitionResult {
            partition_index,
            error_code: find(&image, &name, partition_index)
                .err()
                .unwrap_or(for_known),
        };
        let results = partitions.into_iter().map(result).collect();
        AddPartitionsToTxnTopicResult { name, results }
    };
    Response {
        results: request.topics.into_iter().map(result).collect(),
        ..Default::default()
    }
}

/// A partition that a transaction can have.
pub fn find(
    image: &MetadataImage,
    topic: &str,
    partition: i32,
) -> Result<TopicPartition, ErrorCode> {
    if topic == TRANSACTIONS_TOPIC {
        return Err(ErrorCode::InvalidTopicException);
    }
    let known = image
        .topic_by_name(topic)
        .filter(|it| it.partition(partition).is_some());
    let topic = known
        .ok_or(ErrorCode::UnknownTopicOrPartition)?
        .name
        .clone();
    Ok(TopicPartition { topic, partition })
}

/// Asks the coordinator, and returns the code for the client.
pub async fn add(
    context: &ApiContext,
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
    match context.transactions.ask(request).await {
        Ok(_) => ErrorCode::None,
        Err(refusal) => code_for_client(&refusal, session, FENCED_VERSION),
    }
}
