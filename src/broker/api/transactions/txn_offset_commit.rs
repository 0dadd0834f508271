//! TxnOffsetCommit. The response is sent when the offsets are pending: their records are committed, and the
//! transaction's marker decides whether they count. Unknown partitions get an error without a request to the
//! coordinator.

use crate::groups::offset_commit::{readable_topic, set_codes};
use crate::{Coordinators, Session};
use klamm_engine::coordinator::Transaction;
use klamm_engine::group::{self, Answer, CommitRequest, NewOffset};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{ErrorCode, Operation, ProducerIdentity, Refusal, Resource, TopicName};
use klamm_protocol::Encoding;
use klamm_protocol::txn_offset_commit::{
    Request, Response, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
};

/// First version whose clients survive COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296).
const LOAD_IN_PROGRESS_VERSION: i16 = 2;
/// First version with TRANSACTION_ABORTABLE.
const ABORTABLE_VERSION: i16 = 4;
/// First version that adds the group's partition to the transaction, without AddOffsetsToTxn (KIP-890).
const ADDS_PARTITION_VERSION: i16 = 5;
/// First version with GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319). The native listener doesn't have them.
const MEMBER_ERRORS_VERSION: i16 = 6;

pub async fn answer(
    coordinators: &Coordinators,
    mut request: Request,
    session: &Session,
) -> Response {
    let image = coordinators.cluster.image();
    let mut offsets = Vec::new();
    let topics = std::mem::take(&mut request.topics).into_iter();
    let of_request = check_rights(session, &request).map_err(|it| it.code);
    let topics = topics.map(|topic| {
        let name = of_request.and_then(|()| readable_topic(session, &topic.name, topic.topic_id));
        add_offsets(&image, topic, name, &mut offsets)
    });
    let mut topics: Vec<_> = topics.collect();
    if !offsets.is_empty() {
        let answer = commit(coordinators, request, offsets, session).await;
        set_codes(codes_of(&mut topics), answer);
        codes_of(&mut topics).for_each(|code| *code = code_for_version(*code, session));
    }
    Response {
        topics,
        ..Default::default()
    }
}

fn check_rights(session: &Session, request: &Request) -> Result<(), Refusal> {
    let id = Resource::transactional_id(&request.transactional_id);
    session.require(Operation::Write, id)?;
    session.require(Operation::Read, Resource::group(&request.group_id))
}

async fn commit(
    coordinators: &Coordinators,
    request: Request,
    offsets: Vec<NewOffset>,
    session: &Session,
) -> Result<Answer, ErrorCode> {
    if request.transactional_id.is_empty() || request.producer_id < 0 {
        return Err(ErrorCode::InvalidProducerIdMapping);
    }
    if request.producer_epoch < 0 {
        return Err(ErrorCode::InvalidProducerEpoch);
    }
    let transaction = Transaction {
        transactional_id: request.transactional_id.into(),
        producer: ProducerIdentity {
            id: request.producer_id,
            epoch: request.producer_epoch,
        },
        version: session.transaction_version(ADDS_PARTITION_VERSION),
    };
    let commit = group::Request::Commit(CommitRequest {
        group: request.group_id.as_str().into(),
        generation: request.generation_id,
        member: request.member_id.into(),
        instance: request.group_instance_id.map(Into::into),
        offsets,
        transaction: Some(transaction),
        ..CommitRequest::default()
    });
    let group = &request.group_id;
    coordinators.groups.ask_to_write(group, commit).await
}

/// Adds the offsets of known partitions to `offsets`. The other partitions get an error.
fn add_offsets(
    image: &MetadataImage,
    topic: TxnOffsetCommitRequestTopic,
    name: Result<TopicName, ErrorCode>,
    offsets: &mut Vec<NewOffset>,
) -> TxnOffsetCommitResponseTopic {
    let known = name
        .as_ref()
        .ok()
        .and_then(|name| image.topic_by_name(name.as_str()));
    let denied = name.err();
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for partition in topic.partitions {
        let index = partition.partition_index;
        let known = known.filter(|topic| topic.partition(index).is_some());
        if let Some(topic) = known {
            offsets.push(NewOffset {
                topic: topic.name.clone().into(),
                topic_id: topic.id,
                partition: index,
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
                metadata: partition.committed_metadata.unwrap_or_default().into(),
            });
        }
        partitions.push(TxnOffsetCommitResponsePartition {
            partition_index: index,
            error_code: match known {
                Some(_) => ErrorCode::None,
                None => denied.unwrap_or(ErrorCode::UnknownTopicOrPartition),
            },
        });
    }
    TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions,
    }
}

fn codes_of(topics: &mut [TxnOffsetCommitResponseTopic]) -> impl Iterator<Item = &mut ErrorCode> {
    let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    partitions.map(|partition| &mut partition.error_code)
}

/// The code that clients of the request's version handle best. INVALID_TXN_STATE ends a producer, whereas it can abort
/// and continue after TRANSACTION_ABORTABLE.
fn code_for_version(code: ErrorCode, session: &Session) -> ErrorCode {
    match code {
        ErrorCode::CoordinatorLoadInProgress if session.predates(LOAD_IN_PROGRESS_VERSION) => {
            ErrorCode::CoordinatorNotAvailable
        }
        ErrorCode::InvalidTxnState | ErrorCode::TransactionAbortable => {
            match session.predates(ABORTABLE_VERSION) {
                true => ErrorCode::InvalidTxnState,
                false => ErrorCode::TransactionAbortable,
            }
        }
        ErrorCode::GroupIdNotFound | ErrorCode::StaleMemberEpoch
            if session.listener.encoding != Encoding::Kafka
                || session.predates(MEMBER_ERRORS_VERSION) =>
        {
            ErrorCode::IllegalGeneration
        }
        other => other,
    }
}
