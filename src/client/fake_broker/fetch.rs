//! Fetch requests.

use std::sync::Mutex;
use std::time::Duration;

use bytes::BytesMut;

use super::{State, TOPIC};
use klamm_model::{ErrorCode, Offset, TopicId};
use klamm_protocol::{Records, fetch};

/// A long poll, which looks for records every millisecond.
pub(super) async fn fetch(state: &Mutex<State>, request: fetch::Request) -> fetch::Response {
    for _ in 0..request.max_wait_ms.max(1) {
        if let Some(response) = fetch_now(&state.lock().unwrap(), &request) {
            return response;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    fetch_at(&state.lock().unwrap(), &request)
}

fn fetch_now(state: &State, request: &fetch::Request) -> Option<fetch::Response> {
    let response = fetch_at(state, request);
    let topics = response.responses.iter();
    let mut partitions = topics.flat_map(|topic| &topic.partitions);
    let some = |data: &fetch::PartitionData| !data.records.0.is_empty() || !data.error_code.is_ok();
    partitions.any(some).then_some(response)
}

fn fetch_at(state: &State, request: &fetch::Request) -> fetch::Response {
    let mut bytes_left = request.max_bytes as usize;
    let mut is_first = true;
    let responses = request.topics.iter().map(|topic| {
        let times = 1 + usize::from(state.answers_twice);
        let partitions = topic.partitions.iter().cycle();
        let partitions = partitions
            .take(times * topic.partitions.len())
            .map(|wanted| {
                let data = fetch_partition(state, topic, wanted, bytes_left, is_first);
                bytes_left = bytes_left.saturating_sub(data.records.0.len());
                is_first &= data.records.0.is_empty();
                data
            });
        fetch::FetchableTopicResponse {
            topic: topic.topic.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        }
    });
    fetch::Response {
        error_code: ErrorCode::None,
        responses: responses.collect(),
        ..Default::default()
    }
}

/// Whole batches within the size limits. The first batch of the response may be larger.
fn fetch_partition(
    state: &State,
    topic: &fetch::FetchTopic,
    wanted: &fetch::FetchPartition,
    bytes_left: usize,
    is_first: bool,
) -> fetch::PartitionData {
    let missing = fetch::PartitionData {
        partition_index: wanted.partition,
        error_code: ErrorCode::UnknownTopicOrPartition,
        high_watermark: Offset::NONE,
        log_start_offset: Offset::NONE,
        records: Records::default(),
        ..Default::default()
    };
    if ![TopicId::NONE, state.topic_id].contains(&topic.topic_id) {
        return fetch::PartitionData {
            error_code: ErrorCode::UnknownTopicId,
            ..missing
        };
    }
    let log = state.logs.get(wanted.partition as usize);
    let Some(log) = log.filter(|_| topic.topic == TOPIC && !state.deleted) else {
        return missing;
    };
    let in_range = (log.start..=log.end).contains(&wanted.fetch_offset.0);
    let error_code = match state.fetch_error.or(log.fetch_error) {
        Some(code) => code,
        None if in_range => ErrorCode::None,
        None => ErrorCode::OffsetOutOfRange,
    };
    let bytes_max = bytes_left.min(wanted.partition_max_bytes as usize);
    let mut records = BytesMut::new();
    for batch in &log.batches {
        let fits = records.len() + batch.bytes().len() <= bytes_max;
        let is_wanted = batch.header().next_offset() > wanted.fetch_offset && error_code.is_ok();
        match fits || (is_first && records.is_empty()) {
            true if is_wanted => records.extend_from_slice(batch.bytes()),
            true => {}
            false if is_wanted => break,
            false => {}
        }
    }
    fetch::PartitionData {
        error_code,
        high_watermark: Offset(log.end),
        log_start_offset: Offset(log.start),
        aborted_transactions: Some(log.aborted_from(wanted.fetch_offset)),
        records: Records(records.freeze()),
        ..missing
    }
}
