//! ListOffsets: the first and last offset of a partition, or the offset for a timestamp.

use futures_util::future::join_all;
use tokio::time::Instant;

use super::fetch::isolation_of;
use crate::{Replicas, SeenPartitions, Session, wait_time};
use klamm_actors::partition::{FindOffset, PartitionHandle, TimestampedOffset};
use klamm_model::{
    ErrorCode, Isolation, LeaderEpoch, Offset, Operation, Refusal, Resource, Timestamp,
};
use klamm_protocol::list_offsets::{
    EARLIEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsTopic,
    ListOffsetsTopicResponse, Request, Response,
};

/// For searches in the bucket, if the request has no timeout.
const DEFAULT_TIMEOUT_MS: i32 = 25_000;
/// How many partitions of a topic are searched at the same time.
const SEARCHES_MAX: usize = 16;

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    await_acknowledged(replicas, session, &request.topics).await;
    let mut topics = Vec::with_capacity(request.topics.len());
    let isolation = isolation_of(request.isolation_level);
    let deadline = Instant::now()
        + wait_time(if request.timeout_ms > 0 {
            request.timeout_ms
        } else {
            DEFAULT_TIMEOUT_MS
        });
    let mut repeated = repeated(&request.topics);
    for topic in request.topics {
        let repeated = repeated.topic(&topic.name);
        let allowed = session.require(Operation::Describe, Resource::topic(&topic.name));
        let answer = async |requested: &ListOffsetsPartition| {
            let found = match &allowed {
                Err(refusal) => Err(refusal.code.into()),
                Ok(()) if repeated.contains(&requested.partition_index) => {
                    Err(ErrorCode::InvalidRequest.into())
                }
                Ok(()) => find(replicas, &topic.name, requested, isolation, deadline).await,
            };
            result(requested.partition_index, found)
        };
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for some in topic.partitions.chunks(SEARCHES_MAX) {
            partitions.extend(join_all(some.iter().map(&answer)).await);
        }
        topics.push(ListOffsetsTopicResponse {
            name: topic.name,
            partitions,
        });
    }
    Response {
        topics,
        ..Default::default()
    }
}

/// Waits for the syncs of all partitions at the same time, so that the offsets include what was written with acks=1.
async fn await_acknowledged(replicas: &Replicas, session: &Session, topics: &[ListOffsetsTopic]) {
    let may_describe = |topic: &&ListOffsetsTopic| {
        session.allows(Operation::Describe, Resource::topic(&topic.name))
    };
    let requested = topics.iter().filter(may_describe).flat_map(|topic| {
        let partitions = topic.partitions.iter();
        let partitions = partitions.filter(|it| it.timestamp != EARLIEST_TIMESTAMP);
        partitions.filter_map(|it| replicas.replica(&topic.name, it.partition_index).ok())
    });
    let is_behind = |replica: &PartitionHandle| replica.gauges().has_acknowledged_unsynced();
    let behind: Vec<_> = requested.filter(is_behind).collect();
    join_all(behind.iter().map(PartitionHandle::await_acknowledged)).await;
}

/// The repeated partitions. As in Kafka they get an error each time, since a client stores only one response for each
/// partition, and couldn't match it to a timestamp.
fn repeated(topics: &[ListOffsetsTopic]) -> SeenPartitions {
    let (mut named, mut repeated) = (SeenPartitions::default(), SeenPartitions::default());
    for topic in topics {
        let (named, repeated) = (named.topic(&topic.name), repeated.topic(&topic.name));
        let partitions = topic
            .partitions
            .iter()
            .map(|requested| requested.partition_index);
        repeated.extend(partitions.filter(|partition| !named.insert(*partition)));
    }
    repeated
}

async fn find(
    replicas: &Replicas,
    topic: &str,
    requested: &ListOffsetsPartition,
    isolation: Isolation,
    deadline: Instant,
) -> Result<TimestampedOffset, Refusal> {
    let find = FindOffset {
        current_leader_epoch: requested.current_leader_epoch,
        timestamp: requested.timestamp,
        isolation,
    };
    replicas
        .log(topic, requested.partition_index)?
        .find_offset(find, deadline)
        .await
}

fn result(
    partition_index: i32,
    found: Result<TimestampedOffset, Refusal>,
) -> ListOffsetsPartitionResponse {
    match found {
        Ok(found) => ListOffsetsPartitionResponse {
            partition_index,
            error_code: ErrorCode::None,
            timestamp: found.timestamp,
            offset: found.offset,
            leader_epoch: found.leader_epoch,
        },
        Err(refusal) => ListOffsetsPartitionResponse {
            partition_index,
            error_code: refusal.code,
            timestamp: Timestamp::NONE,
            offset: Offset::NONE,
            leader_epoch: LeaderEpoch::NONE,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_repeated_even_if_the_topic_is() {
        let topic = |name: &str, partitions: &[i32]| ListOffsetsTopic {
            name: name.into(),
            partitions: partitions
                .iter()
                .map(|partition_index| ListOffsetsPartition {
                    partition_index: *partition_index,
                    ..Default::default()
                })
                .collect(),
        };
        let requested = [
            topic("a", &[0, 1, 1]),
            topic("b", &[2]),
            topic("a", &[2, 0]),
        ];
        let mut repeated = repeated(&requested);
        assert_eq!(*repeated.topic("a"), [0, 1].into());
        assert_eq!(*repeated.topic("b"), [].into());
    }
}
