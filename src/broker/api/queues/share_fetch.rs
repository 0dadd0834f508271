//! ShareFetch: acquires records, while the acknowledgements of earlier ones are being committed.
//!
//! It waits for its quota and for memory before it acquires anything, or its locks could expire meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::sessions::{Member, ShareSession};
use super::share_acknowledge::{by_topic, check, leader_after, require_topic, send};
use crate::errors::code_and_message;
use crate::records::current_leaders::CurrentLeaders;
use crate::response_memory::{Pool, ResponseHold, UNLEASED_BYTES};
use crate::{Answer, Coordinators, Session, invalid, wait_time, with_error};
use klamm_actors::share::{Delivered, Demand};
use klamm_engine::share::{Familiarity, Holder, Wanted};
use klamm_model::{BrokerId, ErrorCode, PartitionId, Refusal};
use klamm_protocol::Records;
use klamm_protocol::share_fetch::*;

/// The records of a response stay in memory until they are sent.
const RECORD_BYTES_MAX: usize = 4 << 20;
const SESSION_PARTITIONS_MAX: usize = 20_000;
/// An error is reported soon, but not at once, or its client would spin.
const ERROR_WAIT_MAX: Duration = Duration::from_millis(50);
/// Shorter locks could expire while the response waits for its acknowledgements, so then those come first.
const OVERLAP_LOCK_MS_MIN: i32 = 10_000;

type Results = Vec<(PartitionId, Result<Delivered, Refusal>)>;

struct Fetch<'a> {
    coordinators: &'a Coordinators,
    request: Request,
    session: &'a Session,
    memory: &'a Arc<Pool>,
    hold: ResponseHold,
}

pub async fn answer(
    coordinators: &Coordinators,
    request: Request,
    session: &Session,
    memory: &Arc<Pool>,
) -> Answer {
    let mut fetch = Fetch {
        coordinators,
        request,
        session,
        memory,
        hold: ResponseHold::default(),
    };
    let response = fetch
        .run()
        .await
        .unwrap_or_else(|refusal| with_error!(refusal, Response));
    Answer {
        response: response.into(),
        hold: fetch.hold,
    }
}

impl Fetch<'_> {
    async fn run(&mut self) -> Result<Response, Refusal> {
        let (coordinators, session, request) = (self.coordinators, self.session, &self.request);
        let member = Member::of(
            session,
            request.group_id.as_deref(),
            request.member_id.as_deref(),
        )?;
        check_request(request)?;
        if request.share_session_epoch == OPEN_EPOCH {
            session.share_sessions.open(&member, session.connection)?;
        }
        let checked = check(coordinators, session, &request.topics, request.is_renew_ack);
        let (holder, partitions, acknowledged) =
            session
                .share_sessions
                .advance(&member, request.share_session_epoch, |it| {
                    let partitions = self.update(it, checked.keys().copied())?;
                    Ok::<_, Refusal>((
                        it.holder.clone(),
                        partitions,
                        send(coordinators, &member, &it.holder, checked),
                    ))
                })??;
        let lock_ms = coordinators.shares.lock_ms(&member.group);
        let fetched = self.acquire(&member, holder, partitions);
        let (acknowledged, fetched) = match lock_ms >= OVERLAP_LOCK_MS_MIN {
            true => tokio::join!(acknowledged, fetched),
            false => (acknowledged.await, fetched.await),
        };

        session.share_sessions.note_locks(lock_ms);
        let mut results = BTreeMap::<_, PartitionData>::new();
        for (id, result) in acknowledged {
            let data = results.entry(id).or_default();
            (data.acknowledge_error_code, data.acknowledge_error_message) =
                code_and_message(result.err());
        }
        for (id, result) in fetched.unwrap_or_default() {
            // The right can end while the request waits.
            let result = result
                .and_then(|it| require_topic(coordinators, session, id.topic_id).map(|()| it));
            fill_in(results.entry(id).or_default(), result);
        }
        let mut leaders = CurrentLeaders::new(&coordinators.cluster, session);
        for (id, data) in &mut results {
            let mut codes = [data.error_code, data.acknowledge_error_code].into_iter();
            data.current_leader = codes
                .find_map(|it| leader_after(&mut leaders, it, *id))
                .filter(|_| !self.may_be_cut_off())
                .unwrap_or_default();
            data.partition_index = id.partition;
        }
        Ok(Response {
            acquisition_lock_timeout_ms: lock_ms,
            responses: by_topic(results, |topic_id, partitions| TopicResponse {
                topic_id,
                partitions,
            }),
            node_endpoints: leaders.into_endpoints(),
            ..Default::default()
        })
    }

    /// Then this node's view of the leaders may be outdated.
    fn may_be_cut_off(&self) -> bool {
        self.coordinators.cluster.controller.active_broker() == BrokerId::NONE
    }

    /// Changes the session's partitions, and returns those to fetch from.
    fn update(
        &self,
        session: &mut ShareSession,
        named: impl ExactSizeIterator<Item = PartitionId>,
    ) -> Result<Vec<(PartitionId, Familiarity)>, Refusal> {
        if session.len() + named.len() > SESSION_PARTITIONS_MAX {
            return Err(invalid(format!(
                "a session and its request can have {SESSION_PARTITIONS_MAX} partitions together"
            )));
        }
        named.for_each(|id| session.add(id));
        for topic in &self.request.forgotten_topics_data {
            for &partition in &topic.partitions {
                session.forget(PartitionId {
                    topic_id: topic.topic_id,
                    partition,
                });
            }
        }
        if self.request.share_session_epoch == CLOSE_EPOCH || self.request.max_records <= 0 {
            return Ok(Vec::new());
        }
        let image = self.coordinators.cluster.image();
        Ok(session.next_fetch(|id| image.partition(id).is_some()))
    }

    /// `None` if it has no partitions, or the client is over its quota or gone.
    async fn acquire(
        &mut self,
        member: &Member,
        holder: Holder,
        partitions: Vec<(PartitionId, Familiarity)>,
    ) -> Option<Results> {
        partitions.first()?;
        let (request, session, throttle) = (&self.request, self.session, self.session.throttle());
        let mut wait = wait_time(request.max_wait_ms);
        let mut bytes_max = usize::try_from(request.max_bytes)
            .unwrap_or(0)
            .min(session.fetch_bytes_max)
            .min(RECORD_BYTES_MAX);
        let mut turn = None;
        if let Some(quota) = throttle.fetch_quota(wait) {
            bytes_max = bytes_max.min(quota.bytes_max);
            turn = Some(
                throttle
                    .fetch_turn(quota, session.listener.encoding, session.stopping())
                    .await?,
            );
        }
        self.hold.permit = Some(session.limits.acquire_records(bytes_max).await?);
        // Only waits until the pool has room. A lease for the whole wait would keep the memory from others.
        self.memory.lease().reserve(UNLEASED_BYTES).await;

        let wanted = Wanted {
            records_max: request.max_records.into(),
            rounds_up: request.share_acquire_mode != RECORD_LIMIT,
            acquired: 0,
        };
        let (demand, mut results) = (Demand::new(holder, wanted, bytes_max), Results::new());
        for &(id, familiarity) in &partitions {
            let right = require_topic(self.coordinators, session, id.topic_id);
            if let Err(refusal) = right.and_then(|()| {
                self.coordinators
                    .shares
                    .fetch((member.group.clone(), id), &demand, familiarity)
            }) {
                results.push((id, Err(refusal)));
                wait = wait.min(ERROR_WAIT_MAX);
            }
        }
        session
            .stopping()
            .run_until_cancelled(demand.wait(wait))
            .await;
        results.extend(demand.close());
        if results.is_empty() && self.may_be_cut_off() {
            // Otherwise clients would never look for a successor.
            results.extend(
                partitions
                    .iter()
                    .map(|(id, _)| (*id, Err(ErrorCode::NotLeaderOrFollower.into()))),
            );
        }
        let bytes = results
            .iter()
            .flat_map(|(_, it)| it)
            .map(|it| it.batches.len())
            .sum();
        self.hold.lease.insert(self.memory.lease()).resize(bytes);
        if let Some(turn) = turn {
            turn.charge(bytes);
        }
        Some(results)
    }
}

fn check_request(request: &Request) -> Result<(), Refusal> {
    let mut partitions = request.topics.iter().flat_map(|it| &it.partitions);
    if request.share_session_epoch == OPEN_EPOCH
        && partitions.any(|it| !it.acknowledgement_batches.is_empty())
    {
        return Err(invalid(
            "the request that opens a session can't have acknowledgements",
        ));
    }
    let limits = [
        request.max_wait_ms,
        request.min_bytes,
        request.max_bytes,
        request.max_records,
    ];
    match request.is_renew_ack && limits != [0; 4] {
        true => Err(invalid(
            "the limits of a request with is_renew_ack must be 0",
        )),
        false => Ok(()),
    }
}

fn fill_in(data: &mut PartitionData, result: Result<Delivered, Refusal>) {
    use ErrorCode::*;
    match result {
        Ok(Delivered { acquired, batches }) => {
            data.records = Records(batches);
            data.acquired_records =
                Vec::from_iter(acquired.into_iter().map(|it| AcquiredRecords {
                    first_offset: it.offsets.start,
                    last_offset: it.offsets.end + -1,
                    delivery_count: it.deliveries.into(),
                }));
        }
        Err(refusal) => {
            data.error_code = match refusal.code {
                TopicAuthorizationFailed
                | UnknownTopicId
                | UnknownTopicOrPartition
                | KafkaStorageError
                | CorruptMessage
                | UnknownServerError => refusal.code,
                NotLeaderOrFollower | FencedLeaderEpoch => NotLeaderOrFollower,
                // Java's consumer fails at a code that it doesn't expect.
                _ => OffsetNotAvailable,
            };
            data.error_message = refusal.into_message();
        }
    }
}
