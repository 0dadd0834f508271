//! OffsetFetch: the committed offsets of groups. With `require_stable`, a partition for which a transaction is
//! committing an offset gets UNSTABLE_OFFSET_COMMIT, and the client asks again (KIP-447).

use std::sync::Arc;

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, FetchAnswer, FetchRequest, FetchedOffset, Stability};
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Operation, Resource, TopicId};
use klamm_protocol::offset_fetch::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchResponseGroup,
    OffsetFetchResponsePartition, OffsetFetchResponseTopic, Request, Response,
};

/// First version with an error code for the group.
const GROUP_ERROR_VERSION: i16 = 2;

/// A topic's name or its error, and its requested partitions.
type NamedTopic = (Result<Arc<str>, ErrorCode>, Vec<i32>);

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let stability = match request.require_stable {
        true => Stability::Required,
        false => Stability::Any,
    };
    let mut groups = Vec::with_capacity(request.groups.len());
    for group in request.groups {
        groups.push(answer_group(coordinators, session, group, stability).await);
    }
    Response {
        groups,
        ..Default::default()
    }
}

async fn answer_group(
    coordinators: &Coordinators,
    session: &Session,
    request: OffsetFetchRequestGroup,
    stability: Stability,
) -> OffsetFetchResponseGroup {
    let group = Resource::group(&request.group_id);
    if let Err(refusal) = session.require(Operation::Describe, group) {
        let topics = request
            .topics
            .filter(|_| session.predates(GROUP_ERROR_VERSION));
        return OffsetFetchResponseGroup {
            group_id: request.group_id,
            topics: refuse(topics, refusal.code),
            error_code: refusal.code,
        };
    }
    let topics = request.topics.as_ref();
    let topics = topics.map(|topics| names(session, topics));
    let answer = ask(coordinators, &request, topics.as_deref(), stability).await;
    let (topics, error_code) = match answer {
        Ok(FetchAnswer(mut fetched)) => {
            if topics.is_none() {
                fetched
                    .retain(|(name, _)| session.allows(Operation::Describe, Resource::topic(name)));
            }
            let requested = request.topics.zip(topics);
            (
                response_topics(coordinators, requested, fetched),
                ErrorCode::None,
            )
        }
        Err(code) => (refuse(request.topics, code_of_partitions(code)), code),
    };
    OffsetFetchResponseGroup {
        group_id: request.group_id,
        topics,
        error_code,
    }
}

/// The partitions' error for the error of their group. With the usual errors of an unavailable coordinator librdkafka
/// looks for the new one, but doesn't repeat the request, and so doesn't read the partitions until the group
/// rebalances. It does repeat the request for offsets that aren't stable yet (KIP-447).
fn code_of_partitions(of_group: ErrorCode) -> ErrorCode {
    match of_group {
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress => ErrorCode::UnstableOffsetCommit,
        other => other,
    }
}

/// The names of the topics. An unknown ID is an error, and so is a topic that the caller may not describe.
fn names(session: &Session, topics: &[OffsetFetchRequestTopic]) -> Vec<NamedTopic> {
    let named = topics.iter().map(|topic| {
        let name =
            match session
                .guard
                .require_topic(Operation::Describe, &topic.name, topic.topic_id)
            {
                Ok(Some(name)) => Ok(name.into()),
                Ok(None) => Ok(topic.name.as_str().into()),
                Err(refusal) => Err(refusal.code),
            };
        (name, topic.partition_indexes.clone())
    });
    named.collect()
}

async fn ask(
    coordinators: &Coordinators,
    request: &OffsetFetchRequestGroup,
    topics: Option<&[NamedTopic]>,
    stability: Stability,
) -> Result<FetchAnswer, ErrorCode> {
    let known = topics.map(|topics| {
        let known = topics.iter();
        let known = known.filter_map(|(name, indexes)| Some((name.clone().ok()?, indexes.clone())));
        known.collect::<Vec<_>>()
    });
    let fetch = group::Request::Fetch(FetchRequest {
        group: request.group_id.as_str().into(),
        member: request.member_id.as_deref().map(Into::into),
        epoch: request.member_epoch,
        partitions: known,
        stability,
        image: coordinators.cluster.image(),
    });
    match coordinators.groups.ask(&request.group_id, fetch).await? {
        Answer::Fetch(answer) => Ok(answer),
        Answer::Code(code) => Err(code),
        _ => Err(ErrorCode::UnknownServerError),
    }
}

fn response_topics(
    coordinators: &Coordinators,
    requested: Option<(Vec<OffsetFetchRequestTopic>, Vec<NamedTopic>)>,
    fetched: Vec<(Arc<str>, Vec<FetchedOffset>)>,
) -> Vec<OffsetFetchResponseTopic> {
    let Some((requested, names)) = requested else {
        let image = coordinators.cluster.image();
        let all = fetched.into_iter().map(|(name, offsets)| {
            let known = image.topic_by_name(&name);
            OffsetFetchResponseTopic {
                topic_id: known.map_or(TopicId::NONE, |topic| topic.id),
                name: name.to_string(),
                partitions: offsets.into_iter().map(partition).collect(),
            }
        });
        return all.collect();
    };
    let mut fetched = fetched.into_iter();
    let mut topics = Vec::with_capacity(requested.len());
    for (topic, (name, _)) in requested.into_iter().zip(names) {
        let offsets = name.and_then(|_| fetched.next().ok_or(ErrorCode::UnknownTopicId));
        topics.push(match offsets {
            Ok((_, offsets)) => OffsetFetchResponseTopic {
                name: topic.name,
                topic_id: topic.topic_id,
                partitions: offsets.into_iter().map(partition).collect(),
            },
            Err(code) => refuse_topic(topic, code),
        });
    }
    topics
}

fn partition(fetched: FetchedOffset) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index: fetched.partition,
        committed_offset: fetched.offset,
        committed_leader_epoch: fetched.leader_epoch,
        metadata: Some(fetched.metadata.to_string()),
        error_code: fetched.error,
    }
}

fn refuse(
    requested: Option<Vec<OffsetFetchRequestTopic>>,
    code: ErrorCode,
) -> Vec<OffsetFetchResponseTopic> {
    let requested = requested.into_iter().flatten();
    requested.map(|topic| refuse_topic(topic, code)).collect()
}

fn refuse_topic(topic: OffsetFetchRequestTopic, code: ErrorCode) -> OffsetFetchResponseTopic {
    let indexes = topic.partition_indexes.into_iter();
    OffsetFetchResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: indexes
            .map(|partition_index| OffsetFetchResponsePartition {
                partition_index,
                committed_offset: Offset::NONE,
                committed_leader_epoch: LeaderEpoch::NONE,
                metadata: Some(String::new()),
                error_code: code,
            })
            .collect(),
    }
}
