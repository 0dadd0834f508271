//! OffsetCommit. The response is sent when the offsets are committed. Unknown partitions, and those that the caller may
//! not read, get an error without a request to the coordinator.

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, CommitAnswer, CommitRequest, NewOffset};
use klamm_model::{ErrorCode, Operation, Resource, TopicId, TopicName};
use klamm_protocol::offset_commit::{
    NO_RETENTION_TIME, OffsetCommitRequestTopic, OffsetCommitResponsePartition,
    OffsetCommitResponseTopic, Request, Response,
};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let mut offsets = Vec::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    let of_group = session.require(Operation::Read, Resource::group(&request.group_id));
    for topic in request.topics {
        let name = match &of_group {
            Ok(()) => readable_topic(session, &topic.name, topic.topic_id),
            Err(refusal) => Err(refusal.code),
        };
        topics.push(add_offsets(coordinators, topic, name, &mut offsets));
    }
    if !offsets.is_empty() {
        let commit = CommitRequest {
            group: request.group_id.as_str().into(),
            generation: request.generation_id_or_member_epoch,
            member: request.member_id.into(),
            instance: request.group_instance_id.map(Into::into),
            predates_member_epochs: request.predates_member_epochs,
            retention_ms: Some(request.retention_time_ms).filter(|ms| *ms != NO_RETENTION_TIME),
            offsets,
            transaction: None,
        };
        let (group, commit) = (&request.group_id, group::Request::Commit(commit));
        let answer = coordinators.groups.ask_to_write(group, commit).await;
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        set_codes(partitions.map(|it| &mut it.error_code), answer);
    }
    Response {
        topics,
        ..Default::default()
    }
}

/// Adds the offsets of known partitions to `offsets`. The other partitions get an error.
fn add_offsets(
    coordinators: &Coordinators,
    topic: OffsetCommitRequestTopic,
    name: Result<TopicName, ErrorCode>,
    offsets: &mut Vec<NewOffset>,
) -> OffsetCommitResponseTopic {
    let image = coordinators.cluster.image();
    let known = name
        .as_ref()
        .ok()
        .and_then(|name| image.topic_by_name(name.as_str()));
    let refusal = name.as_ref().err().copied();
    let unknown = refusal.unwrap_or(ErrorCode::UnknownTopicOrPartition);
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
        partitions.push(OffsetCommitResponsePartition {
            partition_index: index,
            error_code: match known {
                Some(_) => ErrorCode::None,
                None => unknown,
            },
        });
    }
    OffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions,
    }
}

/// The name of a topic that is given by its name or its id, if the caller may read it.
pub(crate) fn readable_topic(
    session: &Session,
    name: &str,
    id: TopicId,
) -> Result<TopicName, ErrorCode> {
    match session.guard.require_topic(Operation::Read, name, id) {
        Ok(Some(name)) => Ok(name),
        Ok(None) => name.parse().map_err(|_| ErrorCode::UnknownTopicOrPartition),
        Err(refusal) => Err(refusal.code),
    }
}

/// Sets the coordinator's error codes for the partitions without an error. They have the same order.
pub(crate) fn set_codes<'a>(
    of_partitions: impl Iterator<Item = &'a mut ErrorCode>,
    answer: Result<Answer, ErrorCode>,
) {
    let (codes, for_all) = match answer {
        Ok(Answer::Commit(CommitAnswer(codes))) => (codes, ErrorCode::UnknownServerError),
        Ok(_) => (Vec::new(), ErrorCode::UnknownServerError),
        Err(code) => (Vec::new(), code),
    };
    let mut codes = codes.into_iter();
    for code in of_partitions.filter(|code| code.is_ok()) {
        *code = codes.next().unwrap_or(for_all);
    }
}
