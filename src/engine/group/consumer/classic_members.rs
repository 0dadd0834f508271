//! Members of the classic protocol in a consumer group (KIP-848, "online migration"). The coordinator does the work of
//! their leader. JoinGroup reports subscriptions and owned partitions, like a heartbeat of the consumer protocol, and
//! returns the member epoch as the generation. SyncGroup returns the assignment. The answer to Heartbeat makes a member
//! rejoin when there is a change for it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::super::join::new_id;
use super::super::messages::NewMembers;
use super::super::{
    Answer, HeartbeatRequest, JoinAnswer, JoinRequest, LeaveAnswer, LeaveRequest, LeavingMember,
    MemberId, SyncAnswer, SyncRequest,
};
use super::draft::{Draft, Moment};
use super::group::{Outcome, Pace, Wait};
use super::heartbeat::{advance, update};
use super::membership::{has_room, remove, replace};
use super::reconcile::Owned;
use super::settings::{Timing, WAITING_MAX};
use super::stored::{ClassicMember, MemberMetadata, MemberState};
use super::{ConsumerMember, ConsumerState, Partitions};
use crate::metadata::MetadataImage;
use klamm_model::{Collect, ErrorCode, Refusal};
use klamm_wire::consumer_protocol::{CONSUMER, Subscription, encode_assignment};

/// The member's session timeout, in milliseconds.
pub(super) fn session_ms(member: &ConsumerMember, timing: Timing) -> i64 {
    let classic = member.metadata.classic.as_ref();
    let ms = classic.map_or(timing.session_timeout_ms, |c| c.session_timeout_ms);
    ms.into()
}

/// `invited` has the ids that were given out with MEMBER_ID_REQUIRED.
pub(super) fn join(
    draft: &mut Draft,
    moment: Moment<'_>,
    request: &JoinRequest,
    invited: &VecDeque<MemberId>,
) -> Outcome {
    let refused = |refusal: Refusal| {
        let answer = JoinAnswer::refused(refusal.code, request.member.clone());
        Outcome::Refused(Answer::Join(answer))
    };
    let is_new = request.member.is_empty();
    let id = match is_new {
        true => new_id(request),
        false => request.member.clone(),
    };
    if let Err(refusal) = has_room(draft, moment, &id) {
        return refused(refusal);
    }
    let first = request.protocols.first();
    let sent = first.and_then(|(_, metadata)| Subscription::decode(metadata));
    let Some(sent) = sent.filter(|_| speaks_with_all(draft.state(), &id, request)) else {
        return refused(ErrorCode::InconsistentGroupProtocol.into());
    };
    let needs_member_id = request.new_members == NewMembers::NeedMemberId;
    if is_new && request.instance.is_none() && needs_member_id {
        let answer = JoinAnswer::refused(ErrorCode::MemberIdRequired, id);
        return Outcome::Refused(Answer::Join(answer));
    }
    if let Err(code) = take_place(draft, &id, is_new, request.instance.as_deref()) {
        return refused(code.into());
    }
    let owned = ids_of(&sent, moment.image);
    // A removed member must learn that it has lost its partitions, or it would commit offsets over their new owner's.
    let is_known = is_new || draft.state().member(id.as_str()).is_some() || invited.contains(&id);
    if !is_known && !owned.is_empty() {
        return refused(ErrorCode::UnknownMemberId.into());
    }
    if let Err(refusal) = update(draft, moment, &id, metadata(request, &sent)) {
        return refused(refusal);
    }
    advance(draft, moment, &id, Owned::Begins(&owned));
    let epoch = draft.state().member(id.as_str()).map(|m| m.current.epoch);
    let answer = JoinAnswer {
        member: id.clone(),
        generation: epoch.unwrap_or(-1),
        protocol_type: Some(CONSUMER.into()),
        protocol: first.map(|(name, _)| name.clone()),
        ..JoinAnswer::default()
    };
    let session_ms = request.session_timeout_ms.into();
    let paces = vec![
        Pace::Done(id.clone(), Wait::Join),
        Pace::Within(id.clone(), Wait::Session, session_ms),
        Pace::Within(id.clone(), Wait::Sync, request.rebalance_ms().into()),
    ];
    Outcome::Decided(Answer::Join(answer), paces)
}

/// Remembers an id from the answer that gives it out until its member has joined.
pub(super) fn note_invitation(invited: &mut VecDeque<MemberId>, outcome: &Outcome) {
    match outcome {
        Outcome::Refused(Answer::Join(answer)) if answer.error == ErrorCode::MemberIdRequired => {
            invited.push_front(answer.member.clone());
            invited.truncate(WAITING_MAX);
        }
        Outcome::Decided(Answer::Join(answer), _) => invited.retain(|id| *id != answer.member),
        _ => {}
    }
}

/// Whether there is a protocol that this member and all other classic members support.
fn speaks_with_all(state: &ConsumerState, id: &MemberId, request: &JoinRequest) -> bool {
    let others = state.members().iter().filter(|(other, _)| *other != id);
    let others = others.filter_map(|(_, member)| member.metadata.classic.as_ref());
    let others: Vec<&ClassicMember> = others.collect();
    let all_speak = |name: &Arc<str>| {
        let speaks = |classic: &&ClassicMember| classic.protocols.iter().any(|(n, _)| n == name);
        others.iter().all(speaks)
    };
    let mut names = request.protocols.iter().map(|(name, _)| name);
    &*request.protocol_type == CONSUMER && names.any(all_speak)
}

/// A static member that joins without its member id replaces its previous one, whichever protocol that one used.
fn take_place(
    draft: &mut Draft,
    id: &MemberId,
    is_new: bool,
    instance: Option<&str>,
) -> Result<(), ErrorCode> {
    let holder = instance.and_then(|instance| draft.state().of_instance(instance));
    match (instance, holder) {
        (None, _) => Ok(()),
        (Some(_), None) if is_new => Ok(()),
        (Some(_), None) => Err(ErrorCode::UnknownMemberId),
        (Some(_), Some((holder, member))) if is_new => {
            let (holder, member) = (holder.clone(), ConsumerMember::clone(member));
            replace(draft, &holder, id, member);
            Ok(())
        }
        (Some(_), Some((holder, _))) if holder != id => Err(ErrorCode::FencedInstanceId),
        (Some(_), Some(_)) => Ok(()),
    }
}

fn metadata(request: &JoinRequest, sent: &Subscription<'_>) -> MemberMetadata {
    MemberMetadata {
        instance: request.instance.clone(),
        rack: sent.rack.map(Into::into),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topic_names: sent.topics.iter().map(|name| (*name).into()).collect_set(),
        topic_regex: None,
        rebalance_timeout_ms: request.rebalance_ms(),
        assignor: None,
        streams: None,
        classic: Some(ClassicMember {
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols.clone(),
        }),
    }
}

fn ids_of(sent: &Subscription<'_>, image: &MetadataImage) -> Partitions {
    let owned = sent.owned.iter().filter_map(|(name, partitions)| {
        let topic = image.topic_by_name(name)?;
        Some(partitions.iter().map(|partition| (topic.id, *partition)))
    });
    owned.flatten().collect()
}

pub(super) fn sync(draft: &Draft, moment: Moment<'_>, request: &SyncRequest) -> Outcome {
    let state = draft.state();
    let refused = |code| Outcome::Refused(Answer::Sync(SyncAnswer::refused(code)));
    let found = member(state, &request.member, request.instance.as_deref());
    let (member, classic) = match found {
        Ok(found) => found,
        Err(code) => return refused(code),
    };
    if request.generation != member.current.epoch {
        return refused(ErrorCode::IllegalGeneration);
    }
    let protocol = classic.protocols.first().map(|(name, _)| name);
    let is_other =
        |sent: &Option<Arc<str>>, is: Option<&str>| sent.is_some() && sent.as_deref() != is;
    if is_other(&request.protocol_type, Some(CONSUMER))
        || is_other(&request.protocol, protocol.map(|name| &**name))
    {
        return refused(ErrorCode::InconsistentGroupProtocol);
    }
    let is_behind = state.epoch() > member.current.epoch;
    if is_behind && member.current.state != MemberState::UnrevokedPartitions {
        return refused(ErrorCode::RebalanceInProgress);
    }
    let answer = SyncAnswer {
        error: ErrorCode::None,
        protocol_type: Some(CONSUMER.into()),
        protocol: protocol.cloned(),
        assignment: assignment_of(member, classic, moment.image),
    };
    let id = &request.member;
    let session_ms = session_ms(member, moment.timing);
    let paces = vec![
        Pace::Done(id.clone(), Wait::Sync),
        Pace::Within(id.clone(), Wait::Session, session_ms),
    ];
    Outcome::Decided(Answer::Sync(answer), paces)
}

/// Encodes the member's assignment in the version that the member uses. Omits deleted topics.
pub(super) fn assignment_of(
    member: &ConsumerMember,
    classic: &ClassicMember,
    image: &MetadataImage,
) -> Bytes {
    let sent = classic.protocols.first();
    let sent = sent.and_then(|(_, metadata)| Subscription::decode(metadata));
    let topics = member.current.assigned.by_topic();
    let named = topics.filter_map(|(id, numbers)| {
        let topic = image.topic(id)?;
        Some((topic.name.as_str(), numbers.iter().copied().collect()))
    });
    encode_assignment(sent.map_or(0, |sent| sent.version), &named.collect())
}

/// Finds a classic member, and its data for the classic protocol.
fn member<'a>(
    state: &'a ConsumerState,
    id: &MemberId,
    instance: Option<&str>,
) -> Result<(&'a Arc<ConsumerMember>, &'a ClassicMember), ErrorCode> {
    let member = match instance {
        None => state.member(id.as_str()),
        Some(instance) => match state.of_instance(instance) {
            Some((holder, _)) if holder != id => return Err(ErrorCode::FencedInstanceId),
            found => found.map(|(_, member)| member),
        },
    };
    let member = member.ok_or(ErrorCode::UnknownMemberId)?;
    let classic = member.metadata.classic.as_ref();
    Ok((member, classic.ok_or(ErrorCode::UnknownMemberId)?))
}

pub(super) fn heartbeat(draft: &Draft, moment: Moment<'_>, request: &HeartbeatRequest) -> Outcome {
    let state = draft.state();
    let found = member(state, &request.member, request.instance.as_deref());
    let (member, _) = match found {
        Ok(found) => found,
        Err(code) => return Outcome::Refused(Answer::Code(code)),
    };
    if request.generation != member.current.epoch {
        return Outcome::Refused(Answer::Code(ErrorCode::IllegalGeneration));
    }
    let id = &request.member;
    let session_ms = session_ms(member, moment.timing);
    let mut paces = vec![Pace::Within(id.clone(), Wait::Session, session_ms)];
    // The member has to rejoin if there is a new epoch, if it has to confirm that it has revoked partitions, or if more
    // partitions are available for it.
    let is_to_join = state.epoch() > member.current.epoch
        || match member.current.state {
            MemberState::UnrevokedPartitions => true,
            MemberState::UnreleasedPartitions => !state.waits_for_others(id),
            MemberState::Stable => false,
        };
    if !is_to_join {
        return Outcome::Decided(Answer::Code(ErrorCode::None), paces);
    }
    let wait_ms = member.metadata.rebalance_timeout_ms.into();
    paces.push(Pace::WithinUnlessSet(id.clone(), Wait::Join, wait_ms));
    Outcome::Decided(Answer::Code(ErrorCode::RebalanceInProgress), paces)
}

pub(super) fn leave(draft: &mut Draft, moment: Moment<'_>, request: &LeaveRequest) -> Outcome {
    let mut codes = Vec::with_capacity(request.members.len());
    let mut gone = BTreeSet::new();
    for leaving in &request.members {
        let found = leaving_id(draft.state(), leaving);
        codes.push(match found {
            Ok(id) if gone.insert(id.clone()) => ErrorCode::None,
            Ok(_) => ErrorCode::UnknownMemberId,
            Err(code) => code,
        });
    }
    if !gone.is_empty() {
        let gone: Vec<MemberId> = gone.into_iter().collect();
        remove(draft, moment, &gone);
    }
    let answer = LeaveAnswer {
        error: ErrorCode::None,
        members: codes,
    };
    Outcome::Decided(Answer::Leave(answer), Vec::new())
}

/// The id of the member to remove. If an administrator only names the instance, this is the instance's current member.
fn leaving_id(state: &ConsumerState, leaving: &LeavingMember) -> Result<MemberId, ErrorCode> {
    let instance = leaving.instance.as_deref();
    if let (true, Some(instance)) = (leaving.member.is_empty(), instance) {
        let holder = state.of_instance(instance);
        let (holder, member) = holder.ok_or(ErrorCode::UnknownMemberId)?;
        return match member.speaks_classic() {
            true => Ok(holder.clone()),
            false => Err(ErrorCode::UnknownMemberId),
        };
    }
    member(state, &leaving.member, instance)?;
    Ok(leaving.member.clone())
}
