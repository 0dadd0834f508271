//! OffsetDelete (KIP-496). The response is sent when the deletion is committed.

use std::sync::Arc;

use super::audited_deletion::begin_deletion;
use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, CommitAnswer, OffsetDeletion};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::offset_delete::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic, Request, Response,
};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let group = Resource::group(&request.group_id);
    if let Err(refusal) = session.require(Operation::Delete, group) {
        return refused(refusal.code);
    }
    let may_read = |topic: &str| {
        session
            .require(Operation::Read, Resource::topic(topic))
            .is_ok()
    };
    let allowed: Vec<bool> = request.topics.iter().map(|it| may_read(&it.name)).collect();
    let mut partitions = Vec::new();
    for (topic, _) in request.topics.iter().zip(&allowed).filter(|(_, it)| **it) {
        let name: Arc<str> = topic.name.as_str().into();
        let indexes = topic.partitions.iter().map(|p| p.partition_index);
        partitions.extend(indexes.map(|index| (name.clone(), index)));
    }
    let codes = match delete(coordinators, session, &request.group_id, partitions).await {
        Ok(codes) => codes,
        Err(code) => return refused(code),
    };
    let image = coordinators.cluster.image();
    let mut codes = codes.into_iter();
    let topics = request
        .topics
        .into_iter()
        .zip(allowed)
        .map(|(topic, is_allowed)| {
            let known = image.topic_by_name(&topic.name);
            let partitions = topic.partitions.iter().map(|partition| {
                let index = partition.partition_index;
                let code =
                    is_allowed.then(|| codes.next().unwrap_or(ErrorCode::UnknownServerError));
                OffsetDeleteResponsePartition {
                    partition_index: index,
                    error_code: match (code, known.and_then(|topic| topic.partition(index))) {
                        (None, _) => ErrorCode::TopicAuthorizationFailed,
                        (Some(code), Some(_)) => code,
                        (Some(_), None) => ErrorCode::UnknownTopicOrPartition,
                    },
                }
            });
            OffsetDeleteResponseTopic {
                partitions: partitions.collect(),
                name: topic.name,
            }
        });
    Response {
        topics: topics.collect(),
        ..Default::default()
    }
}

/// Returns the code of each partition.
async fn delete(
    coordinators: &Coordinators,
    session: &Session,
    group: &str,
    partitions: Vec<(Arc<str>, i32)>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let audited = begin_deletion(coordinators, session, group, Some(&partitions));
    let mut audited = audited.await?;
    let deletion = group::Request::DeleteOffsets(OffsetDeletion {
        group: group.into(),
        partitions,
    });
    let codes = match coordinators.groups.ask_to_write(group, deletion).await {
        Ok(Answer::Commit(CommitAnswer(codes))) => Ok(codes),
        Ok(Answer::Code(code)) | Err(code) => Err(code),
        Ok(_) => Err(ErrorCode::UnknownServerError),
    };
    audited.finish(match &codes {
        Ok(codes) if codes.contains(&ErrorCode::None) => ErrorCode::None,
        Ok(codes) => codes.first().copied().unwrap_or_default(),
        Err(code) => *code,
    });
    codes
}

fn refused(error_code: ErrorCode) -> Response {
    Response {
        error_code,
        ..Default::default()
    }
}
