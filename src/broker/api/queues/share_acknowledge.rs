//! ShareAcknowledge, and the acknowledgements in a ShareFetch. The response is sent when they are committed.

use std::collections::BTreeMap;
use std::future::Future;

use futures_util::future::join_all;

use super::sessions::Member;
use crate::records::current_leaders::CurrentLeaders;
use crate::{Coordinators, Session, invalid, with_error};
use klamm_engine::share::{Acknowledgements, Holder};
use klamm_model::queue::AcknowledgeType;
use klamm_model::{Collect, ErrorCode, Offset, Operation, PartitionId, Refusal, TopicId};
use klamm_protocol::leader::LeaderIdAndEpoch;
use klamm_protocol::share_acknowledge::*;
use klamm_protocol::share_fetch::OPEN_EPOCH;

/// The partitions of a request, each with its valid acknowledgements.
pub(super) type Checked = BTreeMap<PartitionId, Result<Acknowledgements, Refusal>>;

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let response = acknowledge(coordinators, request, session).await;
    response.unwrap_or_else(|refusal| with_error!(refusal, Response))
}

async fn acknowledge(
    coordinators: &Coordinators,
    request: Request,
    session: &Session,
) -> Result<Response, Refusal> {
    let member = Member::of(
        session,
        request.group_id.as_deref(),
        request.member_id.as_deref(),
    )?;
    if request.share_session_epoch == OPEN_EPOCH {
        return Err(ErrorCode::InvalidShareSessionEpoch.into());
    }
    let mut checked = check(coordinators, session, &request.topics, request.is_renew_ack);
    checked.retain(|_, it| !it.as_ref().is_ok_and(Vec::is_empty));
    let sent = session
        .share_sessions
        .advance(&member, request.share_session_epoch, |it| {
            send(coordinators, &member, &it.holder, checked)
        })?;
    let mut leaders = CurrentLeaders::new(&coordinators.cluster, session);
    let results = sent.await.into_iter().map(|(id, result)| {
        let mut data = with_error!(result.err(), PartitionData, partition_index: id.partition);
        data.current_leader = leader_after(&mut leaders, data.error_code, id).unwrap_or_default();
        (id, data)
    });
    let lock_ms = coordinators.shares.lock_ms(&member.group);
    session.share_sessions.note_locks(lock_ms);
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

/// Fails unless the caller may read the topic.
pub(super) fn require_topic(
    coordinators: &Coordinators,
    session: &Session,
    id: TopicId,
) -> Result<(), Refusal> {
    let name = session
        .guard
        .require_topic(Operation::Read, "", id)?
        .ok_or(ErrorCode::UnknownTopicId)?;
    coordinators
        .cluster
        .check_not_private(session, Operation::Read, name.as_str())?;
    session.guard.audit_access(Operation::Read, name.as_str());
    Ok(())
}

pub(super) fn check(
    coordinators: &Coordinators,
    session: &Session,
    topics: &[AcknowledgeTopic],
    is_renewal: bool,
) -> Checked {
    let mut named = BTreeMap::<_, Vec<_>>::new();
    for topic in topics {
        for it in &topic.partitions {
            let id = PartitionId {
                topic_id: topic.topic_id,
                partition: it.partition_index,
            };
            named
                .entry(id)
                .or_default()
                .extend(&it.acknowledgement_batches);
        }
    }
    let check = |id: PartitionId, batches: Vec<_>| {
        if !batches.is_empty() {
            require_topic(coordinators, session, id.topic_id)?;
        }
        let parsed = parse(&batches)?;
        match !is_renewal && parsed.iter().any(|it| it.1 == AcknowledgeType::Renew) {
            true => Err(invalid("a renewal needs is_renew_ack")),
            false => Ok(parsed),
        }
    };
    named
        .into_iter()
        .map(|(id, batches)| (id, check(id, batches)))
        .collect_map()
}

fn parse(batches: &[&AcknowledgementBatch]) -> Result<Acknowledgements, Refusal> {
    let (mut parsed, mut next) = (Acknowledgements::new(), Offset::ZERO);
    for batch in batches {
        let (first, types) = (batch.first_offset, &batch.acknowledge_types);
        if first < next || !(first..Offset(i64::MAX)).contains(&batch.last_offset) {
            return Err(invalid("acknowledged offsets must ascend, and not overlap"));
        }
        let records_per_type = match batch.last_offset - first + 1 {
            all if types.len() == 1 => all,
            all if types.len() as i64 == all => 1,
            _ => {
                return Err(invalid(
                    "acknowledgements need one type for all offsets, or one for each",
                ));
            }
        };
        next = first;
        for same in types.chunk_by(i8::eq) {
            let kind = AcknowledgeType::from_code(same[0])
                .ok_or_else(|| invalid("unknown type of acknowledgement"))?;
            let end = next + records_per_type * same.len() as i64;
            parsed.push((next..end, kind));
            next = end;
        }
    }
    Ok(parsed)
}

/// Sends them at once. The future has their results.
pub(super) fn send(
    coordinators: &Coordinators,
    member: &Member,
    holder: &Holder,
    checked: Checked,
) -> impl Future<Output = Vec<(PartitionId, Result<(), Refusal>)>> + use<> {
    let sent = checked.into_iter().map(|(id, checked)| {
        let send = |it| {
            coordinators
                .shares
                .acknowledge((member.group.clone(), id), holder.clone(), it)
        };
        let sent = checked.map(|it| (!it.is_empty()).then(|| send(it)));
        async move {
            match sent {
                Ok(Some(committed)) => (id, committed.await),
                other => (id, other.map(drop)),
            }
        }
    });
    join_all(Vec::from_iter(sent))
}

pub(super) fn leader_after(
    leaders: &mut CurrentLeaders<'_>,
    code: ErrorCode,
    id: PartitionId,
) -> Option<LeaderIdAndEpoch> {
    leaders.after_error(code, "", id.topic_id, id.partition)
}

pub(super) fn by_topic<P, T>(
    partitions: impl IntoIterator<Item = (PartitionId, P)>,
    topic: fn(TopicId, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for (id, partition) in partitions {
        topics.entry(id.topic_id).or_default().push(partition);
    }
    topics.into_iter().map(|(id, it)| topic(id, it)).collect()
}
