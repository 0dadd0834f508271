//! The contents of a fetch request.

use crate::consumer::Shared;
use crate::consumer::state::PartitionRequest;
use klamm_model::LeaderEpoch;
use klamm_protocol::fetch;

/// Whether a fetch waits for new records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum FetchKind {
    LongPoll,
    Immediate,
}

/// A fetch request for partitions of one broker. Their order counts: the broker fills its response with the first
/// ones.
pub(super) fn fetch_request(
    requests: &[PartitionRequest],
    kind: FetchKind,
    bytes_max: usize,
    shared: &Shared,
) -> fetch::Request {
    let config = &shared.config;
    let bytes_max = i32::try_from(bytes_max).unwrap_or(i32::MAX);
    let mut topics: Vec<fetch::FetchTopic> = Vec::new();
    for request in requests {
        let (topic, partition) = &request.key;
        let is_it =
            |it: &fetch::FetchTopic| *it.topic == **topic && it.topic_id == request.topic_id;
        if !topics.last().is_some_and(is_it) {
            topics.push(fetch::FetchTopic {
                topic: topic.to_string(),
                topic_id: request.topic_id,
                partitions: Vec::new(),
            });
        }
        let partition = fetch::FetchPartition {
            partition: *partition,
            current_leader_epoch: LeaderEpoch::NONE,
            fetch_offset: request.from,
            partition_max_bytes: config.partition_bytes_max.min(bytes_max),
            ..Default::default()
        };
        if let Some(last) = topics.last_mut() {
            last.partitions.push(partition);
        }
    }
    fetch::Request {
        max_wait_ms: match kind {
            FetchKind::LongPoll => {
                i32::try_from(shared.max_wait.borrow().as_millis()).unwrap_or(i32::MAX)
            }
            FetchKind::Immediate => 0,
        },
        min_bytes: 1,
        max_bytes: bytes_max,
        isolation_level: shared.isolation.code(),
        topics,
        rack_id: config.client_rack.clone().unwrap_or_default(),
        ..Default::default()
    }
}
