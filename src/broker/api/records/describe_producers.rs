//! DescribeProducers: the producers that this broker's replicas remember (KIP-664).

use crate::{Replicas, SeenPartitions, Session, invalid, with_error};
use klamm_actors::partition::ActiveProducer;
use klamm_model::{Offset, Operation, Refusal, Resource};
use klamm_protocol::describe_producers::{
    PartitionResponse, ProducerState, Request, Response, TopicResponse,
};

/// Once a response has this many producers, which take about 20 MB, its other partitions are refused.
const PRODUCERS_IN_RESPONSE_MAX: usize = 500_000;

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut named = SeenPartitions::default();
    let mut producers = 0;
    for topic in request.topics {
        let named = named.topic(&topic.name);
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        let mut allowed = session.require(Operation::Read, Resource::topic(&topic.name));
        for partition in topic.partition_indexes {
            if let Err(refusal) = &mut allowed {
                // Only the first partition has the message, which is much larger than its number.
                let first = std::mem::replace(refusal, refusal.code.into());
                partitions.push(result(partition, Err(first)));
                continue;
            }
            let found = match named.insert(partition) {
                false => Err(invalid("the request contains the partition twice")),
                true if producers >= PRODUCERS_IN_RESPONSE_MAX => Err(invalid(
                    "the response is full: ask for fewer partitions at once",
                )),
                true => find(replicas, &topic.name, partition).await,
            };
            producers += found.as_ref().map_or(0, Vec::len);
            partitions.push(result(partition, found));
        }
        topics.push(TopicResponse {
            name: topic.name,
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
    partition: i32,
) -> Result<Vec<ActiveProducer>, Refusal> {
    replicas.replica(topic, partition)?.producers().await
}

fn result(index: i32, found: Result<Vec<ActiveProducer>, Refusal>) -> PartitionResponse {
    let state = |active: &ActiveProducer| ProducerState {
        producer_id: active.producer.id,
        producer_epoch: active.producer.epoch.into(),
        last_sequence: active.last_sequence.unwrap_or(-1),
        last_timestamp: active.last_timestamp,
        coordinator_epoch: active.coordinator_epoch.unwrap_or(-1),
        current_txn_start_offset: active.open_from.unwrap_or(Offset::NONE),
    };
    let producers = found.iter().flatten().map(state).collect();
    with_error!(found.err(), PartitionResponse, partition_index: index, active_producers: producers)
}
