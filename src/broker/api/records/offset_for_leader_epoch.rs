//! OffsetForLeaderEpoch: the end offset of a leader epoch (KIP-101).

use crate::{Replicas, SeenPartitions, Session};
use klamm_actors::partition::{EpochEnd, FindEpochEnd};
use klamm_model::{ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderPartition, OffsetForLeaderTopicResult, Request, Response,
};

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut named = SeenPartitions::default();
    for topic in request.topics {
        let named = named.topic(&topic.topic);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let resource = Resource::topic(&topic.topic);
        let allowed =
            session
                .guard
                .require_unless(Operation::ClusterAction, Operation::Describe, resource);
        for requested in topic.partitions {
            let found = match &allowed {
                Err(refusal) => Err(refusal.code.into()),
                Ok(()) if !named.insert(requested.partition) => {
                    Err(ErrorCode::InvalidRequest.into())
                }
                Ok(()) => find(replicas, &topic.topic, &requested).await,
            };
            partitions.push(result(requested.partition, found));
        }
        topics.push(OffsetForLeaderTopicResult {
            topic: topic.topic,
            partitions,
        });
    }
    Response {
        topics,
        ..Default::default()
    }
}

async fn find(
    replicas: &Replicas,
    topic: &str,
    requested: &OffsetForLeaderPartition,
) -> Result<Option<EpochEnd>, Refusal> {
    let ask = FindEpochEnd {
        current_leader_epoch: requested.current_leader_epoch,
        leader_epoch: requested.leader_epoch,
    };
    replicas
        .log(topic, requested.partition)?
        .find_epoch_end(ask)
        .await
}

fn result(partition: i32, found: Result<Option<EpochEnd>, Refusal>) -> EpochEndOffset {
    let nothing = |error_code| EpochEndOffset {
        error_code,
        partition,
        ..Default::default()
    };
    match found {
        Ok(Some(end)) => EpochEndOffset {
            leader_epoch: end.leader_epoch,
            end_offset: end.end_offset,
            ..nothing(ErrorCode::None)
        },
        Ok(None) => nothing(ErrorCode::None),
        Err(refusal) => nothing(refusal.code),
    }
}
