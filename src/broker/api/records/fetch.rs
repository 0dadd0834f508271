//! Fetch: reads from partitions, and waits for more records. The sizes are limited as in KIP-74.
//!
//! First each partition returns a plan: the segment and positions to read. This is repeated when a partition has new
//! records, until there are enough, or until the timeout. Only then the records are read: a few from memory at once, and
//! the others on other threads. The caller's rights are checked before each plan, and again before the read.
//!
//! The memory for the records is leased between plan and read. While many consumers need some, each gets less.

mod empty_batches;
mod planning;
mod reading;
mod requested;

use std::collections::HashMap;
use std::sync::Arc;

use super::current_leaders::CurrentLeaders;
use crate::response_memory::{Pool, ResponseHold, UNLEASED_BYTES};
use crate::{Replicas, Session, wait_time};
use klamm_actors::partition::{Delivery, FirstBatch};
use klamm_engine::fetch_session::{
    FetchKey, NO_SESSION, PartitionFetch, PartitionResult, SessionRequest,
};
use klamm_model::{BrokerId, ErrorCode, Isolation, Offset, TopicId, TopicName};
use klamm_protocol::fetch::{
    FetchPartition, FetchableTopicResponse, PartitionData, Request, Response,
};

use planning::{planned_bytes, plans, wait};
use reading::{Reading, RemainingLimit};
use requested::Requested;

pub async fn answer(
    replicas: &Replicas,
    mut request: Request,
    session: &Session,
    memory: &Arc<Pool>,
) -> crate::Answer {
    let mut topics = Topics::of_overlong(&mut request);
    let checked = check(replicas, &request);
    let asked = session_request(&mut request);
    if let Err(code) = checked {
        return without_records(refuse_all(topics, &asked, code));
    }
    let requested = match session.fetch_session.begin(asked) {
        Ok(plan) => Requested::resolve(&replicas.cluster, session, plan),
        Err(error_code) => {
            return without_records(Response {
                error_code,
                ..Default::default()
            });
        }
    };
    let quota = session
        .throttle()
        .fetch_quota(wait_time(request.max_wait_ms));
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0);
    let bytes_max = bytes_max.min(session.fetch_bytes_max);
    let bytes_max = quota.map_or(bytes_max, |quota| quota.bytes_max.min(bytes_max));
    let mut found = wait(replicas, session, &request, &requested, bytes_max).await;

    let mut limit = RemainingLimit::new(bytes_max, FirstBatch::Always);
    let mut turn = None;
    if let Some(quota) = quota.filter(|_| plans(&found).any(|plan| !plan.is_empty())) {
        let (throttle, encoding) = (session.throttle(), session.listener.encoding);
        turn = Box::pin(throttle.fetch_turn(quota, encoding, session.stopping())).await;
        if turn.is_none() {
            limit = RemainingLimit::new(0, FirstBatch::IfFits);
        }
    }
    let mut planned = planned_bytes(&found, bytes_max).await;
    let Some(permit) = session.limits.acquire_records(planned).await else {
        // The connection has ended, so the response won't be sent.
        return without_records(topics.into_response(requested.session_id));
    };
    let mut hold = ResponseHold {
        permit: Some(permit),
        ..Default::default()
    };
    if planned > 0 && session.limits.unsent_record_bytes() > UNLEASED_BYTES {
        let lease = hold.lease.insert(memory.lease());
        let share = lease.fair_share();
        if share < planned.min(limit.bytes_left) {
            // Plans depend on their limit: they skip empty batches that would use it up.
            (request.min_bytes, limit.bytes_left) = (0, share);
            found = Box::pin(wait(replicas, session, &request, &requested, share)).await;
            planned = planned_bytes(&found, share).await;
        }
        lease.reserve(planned).await;
    }
    let mut reading = Reading::new(isolation_of(request.isolation_level));
    let rights = Vec::from_iter(requested.readable_topics(session));
    for ((wanted, right), found) in requested.with_topics(&rights).zip(found) {
        reading.add(wanted, found.and_then(|reply| right.clone().map(|_| reply)));
    }
    let delivery = match session.is_tls {
        true => Delivery::FromMemory,
        false => Delivery::FromMemoryOrFile,
    };
    let partitions = reading
        .run(limit, delivery, &replicas.readers, &mut hold)
        .await;
    let mut leaders = CurrentLeaders::new(&replicas.cluster, session);
    for (wanted, mut data) in partitions {
        let (key, result) = (&wanted.key, partition_result(&data));
        if wanted.is_news(result) {
            data.current_leader =
                leaders.after_error(data.error_code, &key.topic, key.topic_id, key.partition);
            session
                .fetch_session
                .state
                .borrow_mut()
                .report(requested.session_id, key, result);
            topics.push(key, data);
        }
    }
    if let Some(turn) = turn {
        turn.charge(topics.record_bytes());
    }
    let response = Response {
        node_endpoints: leaders.into_endpoints(),
        ..topics.into_response(requested.session_id)
    };
    crate::Answer {
        response: response.into(),
        hold,
    }
}

fn without_records(response: Response) -> crate::Answer {
    crate::Answer {
        response: response.into(),
        hold: ResponseHold::default(),
    }
}

/// Sets the error for the response and for each partition, since older versions only have the latter.
fn refuse_all(mut topics: Topics, requested: &SessionRequest, error_code: ErrorCode) -> Response {
    for (key, _) in &requested.wanted {
        topics.push(key, refused(key.partition, error_code));
    }
    Response {
        error_code,
        ..topics.into_response(NO_SESSION)
    }
}

/// Moves the request's topics into a request to its session.
fn session_request(request: &mut Request) -> SessionRequest {
    let mut wanted = Vec::new();
    for topic in std::mem::take(&mut request.topics) {
        let name: Arc<str> = topic.topic.into();
        wanted.extend(topic.partitions.into_iter().map(|partition| {
            let key = FetchKey {
                topic: name.clone(),
                topic_id: topic.topic_id,
                partition: partition.partition,
                known_as: None,
            };
            let ask = PartitionFetch {
                current_leader_epoch: partition.current_leader_epoch,
                fetch_offset: partition.fetch_offset,
                partition_max_bytes: partition.partition_max_bytes,
            };
            (key, ask)
        }));
    }
    let mut forgotten = Vec::new();
    for topic in std::mem::take(&mut request.forgotten_topics_data) {
        let name: Arc<str> = topic.topic.into();
        forgotten.extend(topic.partitions.into_iter().map(|partition| FetchKey {
            topic: name.clone(),
            topic_id: topic.topic_id,
            partition,
            known_as: None,
        }));
    }
    SessionRequest {
        session_id: request.session_id,
        session_epoch: request.session_epoch,
        wanted,
        forgotten,
    }
}

/// Collects the topics of the response.
struct Topics {
    topics: Vec<FetchableTopicResponse>,
    places: HashMap<(Arc<str>, TopicId), usize>,
}

impl Topics {
    /// Removes the topics with overlong names from the request, and adds errors for them. Such a name must not be part
    /// of a key, which is hashed for each partition: a request may have ten thousand of them.
    fn of_overlong(request: &mut Request) -> Topics {
        let is_overlong = |name: &str| name.len() > TopicName::LEN_MAX;
        request
            .forgotten_topics_data
            .retain(|topic| !is_overlong(&topic.topic));
        let mut topics = Vec::new();
        for topic in request.topics.extract_if(.., |t| is_overlong(&t.topic)) {
            let partitions = topic.partitions.iter();
            let refuse =
                |p: &FetchPartition| refused(p.partition, ErrorCode::InvalidTopicException);
            topics.push(FetchableTopicResponse {
                partitions: partitions.map(refuse).collect(),
                topic: topic.topic,
                topic_id: topic.topic_id,
            });
        }
        if !topics.is_empty() {
            // Errors are reported at once.
            request.max_wait_ms = 0;
        }
        Topics {
            topics,
            places: HashMap::new(),
        }
    }

    fn push(&mut self, key: &FetchKey, data: PartitionData) {
        let topics = &mut self.topics;
        if let Some(last) = topics.last_mut()
            && (&*last.topic, last.topic_id) == (&*key.topic, key.topic_id)
        {
            return last.partitions.push(data);
        }
        let place = self.places.entry((key.topic.clone(), key.topic_id));
        let place = *place.or_insert_with(|| {
            topics.push(FetchableTopicResponse {
                topic: key.topic.to_string(),
                topic_id: key.topic_id,
                partitions: Vec::new(),
            });
            topics.len() - 1
        });
        self.topics[place].partitions.push(data);
    }

    fn record_bytes(&self) -> usize {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|data| data.records.0.len()).sum()
    }

    fn into_response(self, session_id: i32) -> Response {
        Response {
            session_id,
            responses: self.topics,
            ..Default::default()
        }
    }
}

fn partition_result(data: &PartitionData) -> PartitionResult {
    PartitionResult {
        error_code: data.error_code,
        high_watermark: data.high_watermark,
        last_stable_offset: data.last_stable_offset,
        log_start_offset: data.log_start_offset,
        has_records: !data.records.0.is_empty(),
        has_preferred_replica: data.preferred_read_replica != BrokerId::NONE,
    }
}

/// Decodes a request's `isolation_level`. As in Kafka, all values except 0 have the meaning of 1.
pub(super) fn isolation_of(level: i8) -> Isolation {
    Isolation::from_code(level).unwrap_or(Isolation::ReadCommitted)
}

/// Checks that the request comes from a consumer, and is meant for this cluster. Klamm's followers don't fetch, so a
/// request of a follower comes from a foreign broker.
fn check(replicas: &Replicas, request: &Request) -> Result<(), ErrorCode> {
    let is_foreign = |id: &String| !replicas.cluster.has_id(id);
    if request.cluster_id.as_ref().is_some_and(is_foreign) {
        return Err(ErrorCode::InconsistentClusterId);
    }
    let follower = request.replica_id.max(request.replica_state.replica_id);
    match follower >= BrokerId(0) {
        true => Err(ErrorCode::ClusterAuthorizationFailed),
        false => Ok(()),
    }
}

fn refused(partition: i32, code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index: partition,
        error_code: code,
        high_watermark: Offset::NONE,
        ..Default::default()
    }
}
