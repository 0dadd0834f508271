//! ConsumerGroupHeartbeat: a member joins, reports its subscription and the partitions that it owns, and receives its
//! assignment. The steps are the same as in Kafka: check the membership, update the member's metadata, the group epoch
//! and the target assignment, and reconcile the member with its target.

use std::sync::Arc;

use super::super::assignor::Assignor;
use super::super::settings::{METADATA_BYTES_MAX, NAME_BYTES_MAX};
use super::super::{Answer, MemberId};
use super::CurrentAssignment;
use super::draft::{Draft, Moment};
use super::group::{Outcome, Pace, Wait};
use super::membership::{admit, leave};
use super::messages::{ConsumerHeartbeatAnswer, ConsumerHeartbeatRequest, JOIN_EPOCH};
use super::reconcile::{Owned, Target, reconcile};
use super::stored::{ConsumerRecord, GroupEpoch, MemberMetadata, MemberState, STATIC_LEAVE_EPOCH};
use super::streams::reconcile_tasks;
use super::subscription::{compile, is_resolved, metadata_hash, resolve};
use super::target::retarget;
use super::{ConsumerMember, ConsumerSettings};
use crate::group::GroupProtocol;
use klamm_model::{Collect, ErrorCode, Refusal};

pub(super) type HeartbeatResult = Result<ConsumerHeartbeatAnswer, Refusal>;

pub(super) fn heartbeat(
    draft: &mut Draft,
    moment: Moment<'_>,
    request: &ConsumerHeartbeatRequest,
) -> Outcome {
    outcome(
        draft,
        moment,
        request,
        Answer::ConsumerHeartbeat,
        |draft| match request.epoch < JOIN_EPOCH {
            true => leave(draft, moment, request),
            false => stay(draft, moment, request),
        },
    )
}

/// Decides a heartbeat, and derives the member's deadlines from the result.
pub(super) fn outcome<A>(
    draft: &mut Draft,
    moment: Moment<'_>,
    request: &ConsumerHeartbeatRequest,
    answer: fn(Result<A, Refusal>) -> Answer,
    decide: impl FnOnce(&mut Draft) -> Result<A, Refusal>,
) -> Outcome {
    let before = draft.state().member(request.member.as_str()).cloned();
    let result = decide(draft);
    let paces = match result {
        Err(_) => return Outcome::Refused(answer(result)),
        Ok(_) if request.epoch < JOIN_EPOCH => Vec::new(),
        Ok(_) => paces(draft, moment, &request.member, before),
    };
    Outcome::Decided(answer(result), paces)
}

fn stay(
    draft: &mut Draft,
    moment: Moment<'_>,
    request: &ConsumerHeartbeatRequest,
) -> HeartbeatResult {
    admit(draft, moment, request)?;
    let id = &request.member;
    let before = draft.state().member(id.as_str()).cloned();
    let metadata = updated_metadata(&before.unwrap_or_default().metadata, request);
    update(draft, moment, id, metadata)?;
    Ok(step(draft, moment, request))
}

/// Moves the member towards its target, and tells it the result.
pub(super) fn step(
    draft: &mut Draft,
    moment: Moment<'_>,
    request: &ConsumerHeartbeatRequest,
) -> ConsumerHeartbeatAnswer {
    let before = draft.state().member(request.member.as_str()).cloned();
    let owned = match (&request.owned, request.epoch) {
        (None, _) => Owned::Unreported,
        (Some(owned), JOIN_EPOCH) => Owned::Begins(owned),
        (Some(owned), _) => Owned::Says(owned),
    };
    advance(draft, moment, &request.member, owned);
    let after = draft.state().member(request.member.as_str());
    let has_changed =
        before.as_ref().map(|it| &it.current.assigned) != after.map(|it| &it.current.assigned);
    answer(draft, moment, request, has_changed)
}

/// Tells a member its epoch, and its assignment unless it is known to have that.
pub(super) fn answer(
    draft: &Draft,
    moment: Moment<'_>,
    request: &ConsumerHeartbeatRequest,
    has_changed: bool,
) -> ConsumerHeartbeatAnswer {
    let id = &request.member;
    let after = draft
        .state()
        .member(id.as_str())
        .cloned()
        .unwrap_or_default();
    let may_have_missed_it = match draft.protocol {
        GroupProtocol::Share => true,
        GroupProtocol::Streams => request.owned.is_some() || request.epoch != after.current.epoch,
        _ => is_full(request),
    };
    let sends_assignment = request.epoch == JOIN_EPOCH || has_changed || may_have_missed_it;
    ConsumerHeartbeatAnswer {
        member: id.clone(),
        epoch: after.current.epoch,
        heartbeat_interval_ms: moment.timing.heartbeat_interval_ms,
        assignment: sends_assignment.then(|| after.current.assigned.clone()),
    }
}

/// The member's deadlines for its next heartbeat and for revoking partitions. The time for revoking starts with the
/// answer that requests it.
fn paces(
    draft: &Draft,
    moment: Moment<'_>,
    id: &MemberId,
    before: Option<Arc<ConsumerMember>>,
) -> Vec<Pace> {
    let Some(member) = draft.state().member(id.as_str()) else {
        return Vec::new();
    };
    let session_ms = moment.timing.session_timeout_ms.into();
    let ms = member.metadata.rebalance_timeout_ms.into();
    let is_unchanged = before.is_some_and(|before| before.current == member.current);
    let revocation = match member.current.state {
        MemberState::UnrevokedPartitions if is_unchanged => {
            Pace::WithinUnlessSet(id.clone(), Wait::Revocation, ms)
        }
        MemberState::UnrevokedPartitions => Pace::Within(id.clone(), Wait::Revocation, ms),
        _ => Pace::Done(id.clone(), Wait::Revocation),
    };
    vec![
        Pace::Within(id.clone(), Wait::Session, session_ms),
        revocation,
    ]
}

/// Checks that don't depend on the group's state.
pub(in super::super) fn check(
    request: &ConsumerHeartbeatRequest,
    settings: &ConsumerSettings,
) -> Result<(), Refusal> {
    check_member(request)?;
    if request.epoch == JOIN_EPOCH {
        check_join(request)?;
    }
    if let Some(name) = &request.assignor {
        let known = Assignor::from_name(name);
        if known.is_none_or(|assignor| !settings.assignors.contains(&assignor)) {
            let names = settings.assignors.iter().map(|assignor| assignor.name());
            let names = names.collect::<Vec<_>>().join(", ");
            let message =
                format!("ServerAssignor {name} is not supported. Supported assignors: {names}.");
            return Err(Refusal::new(ErrorCode::UnsupportedAssignor, message));
        }
    }
    match request.topic_regex.as_deref() {
        Some(regex) if !regex.is_empty() => compile(regex).map(|_| ()),
        _ => Ok(()),
    }
}

/// The checks that don't concern the subscription.
pub(super) fn check_member(request: &ConsumerHeartbeatRequest) -> Result<(), Refusal> {
    let is_blank = |text: &str| text.trim().is_empty();
    let is_blank_if_given = |text: &Option<Arc<str>>| text.as_deref().is_some_and(is_blank);
    if is_blank(request.group.as_str()) {
        return invalid("GroupId can't be empty.");
    }
    if is_blank_if_given(&request.instance) {
        return invalid("InstanceId can't be empty.");
    }
    if is_blank_if_given(&request.rack) {
        return invalid("RackId can't be empty.");
    }
    if is_blank(request.member.as_str()) {
        return invalid("MemberId can't be empty.");
    }
    match request.epoch {
        JOIN_EPOCH if request.rebalance_timeout_ms == -1 => {
            return invalid("RebalanceTimeoutMs must be provided in first request.");
        }
        STATIC_LEAVE_EPOCH if request.instance.is_none() => {
            return invalid("InstanceId can't be null.");
        }
        STATIC_LEAVE_EPOCH.. => {}
        _ => return invalid("MemberEpoch is invalid."),
    }
    check_sizes(request)
}

fn check_join(request: &ConsumerHeartbeatRequest) -> Result<(), Refusal> {
    if request.owned.as_ref().is_none_or(|owned| !owned.is_empty()) {
        return invalid("TopicPartitions must be empty when (re-)joining.");
    }
    if request.topic_names.is_none() && request.topic_regex.is_none() {
        return invalid(
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        );
    }
    Ok(())
}

fn check_sizes(request: &ConsumerHeartbeatRequest) -> Result<(), Refusal> {
    let is_long = |name: &str| name.len() > NAME_BYTES_MAX;
    let is_long_if_given = |name: &Option<Arc<str>>| name.as_deref().is_some_and(is_long);
    let names = request.topic_names.iter().flatten();
    let is_large = is_long(request.group.as_str())
        || is_long(request.member.as_str())
        || is_long_if_given(&request.instance)
        || is_long_if_given(&request.rack)
        || is_long_if_given(&request.assignor)
        || is_long_if_given(&request.topic_regex)
        || names.map(|name| name.len()).sum::<usize>() > METADATA_BYTES_MAX;
    match is_large {
        true => invalid("a name or the subscription is too long"),
        false => Ok(()),
    }
}

pub(super) fn invalid(message: &str) -> Result<(), Refusal> {
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

/// Whether the request contains all fields, as it does after an error.
fn is_full(request: &ConsumerHeartbeatRequest) -> bool {
    let subscribes = request.topic_names.is_some() || request.topic_regex.is_some();
    request.rebalance_timeout_ms != -1 && subscribes && request.owned.is_some()
}

/// The member's metadata, updated with the fields that the request contains.
pub(super) fn updated_metadata(
    before: &MemberMetadata,
    request: &ConsumerHeartbeatRequest,
) -> MemberMetadata {
    let or_before = |new: &Option<Arc<str>>, old: &Option<Arc<str>>| new.clone().or(old.clone());
    let names = request.topic_names.as_ref();
    MemberMetadata {
        instance: or_before(&request.instance, &before.instance),
        rack: or_before(&request.rack, &before.rack),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topic_names: match names {
            Some(names) => names.iter().cloned().collect_set(),
            None => before.topic_names.clone(),
        },
        topic_regex: match request.topic_regex.as_deref() {
            Some("") => None,
            _ => or_before(&request.topic_regex, &before.topic_regex),
        },
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => before.rebalance_timeout_ms,
            given => given,
        },
        assignor: or_before(&request.assignor, &before.assignor),
        classic: None,
        streams: None,
    }
}

/// Updates a member's metadata. Starts a new group epoch if this change, or a change of the topics, requires a new
/// assignment.
pub(super) fn update(
    draft: &mut Draft,
    moment: Moment<'_>,
    id: &MemberId,
    metadata: MemberMetadata,
) -> Result<(), Refusal> {
    let before = draft.state().member(id.as_str()).cloned();
    let is_new = before.is_none();
    let before = before.unwrap_or_default();
    check_room(moment, before.metadata.size(), metadata.size())?;
    let subscribes_anew = metadata.topic_names != before.metadata.topic_names
        || metadata.topic_regex != before.metadata.topic_regex;
    // With ACLs, an expression's topics depend on its members.
    let changes_viewers =
        !moment.viewers.is_empty() && metadata.topic_regex != before.metadata.topic_regex;
    if is_new || metadata != before.metadata {
        draft.record(ConsumerRecord::Member(id.clone(), Some(metadata)));
    }
    if subscribes_anew || draft.state().epoch() == 0 {
        resolve_if_needed(draft, moment, changes_viewers);
        begin_epoch(draft, moment);
    } else if moment.sees_other_metadata() {
        let records = draft.records().len();
        resolve_if_needed(draft, moment, changes_viewers);
        // The hash misses a topic that an expression gains or loses while another member has it by name.
        let changes_visibility = !moment.viewers.is_empty() && draft.records().len() > records;
        if changes_visibility
            || metadata_hash(draft.state(), moment.image) != draft.state().metadata_hash()
        {
            begin_epoch(draft, moment);
        }
    }
    Ok(())
}

/// Fails if the coordinator has no room for metadata to grow from one size to the other.
pub(super) fn check_room(moment: Moment<'_>, before: usize, after: usize) -> Result<(), Refusal> {
    if after <= before + moment.room_bytes {
        return Ok(());
    }
    let message = "the coordinator has reached its memory limit for members";
    Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
}

fn resolve_if_needed(draft: &mut Draft, moment: Moment<'_>, changes_viewers: bool) {
    let is_up_to_date = is_resolved(draft.state())
        && (draft.state().regexes().is_empty() || !moment.sees_other_topics());
    if changes_viewers || !is_up_to_date {
        resolve(draft, moment);
    }
}

pub(super) fn begin_epoch(draft: &mut Draft, moment: Moment<'_>) {
    let group = GroupEpoch {
        epoch: draft.state().epoch().saturating_add(1),
        metadata_hash: match draft.protocol {
            // It doesn't depend on the members.
            GroupProtocol::Streams => draft.state().metadata_hash(),
            _ => metadata_hash(draft.state(), moment.image),
        },
    };
    draft.record(ConsumerRecord::Group(Some(group)));
}

/// Computes the target of a new epoch, and moves the member as far towards it as currently possible.
pub(super) fn advance(draft: &mut Draft, moment: Moment<'_>, id: &MemberId, owned: Owned<'_>) {
    if draft.state().epoch() > draft.state().target_epoch() {
        retarget(draft, moment);
    }
    let state = draft.state();
    let Some(ConsumerMember { current, .. }) = state.member(id.as_str()).map(Arc::as_ref) else {
        return;
    };
    let partitions = state.target(id.as_str());
    let target = Target {
        epoch: state.target_epoch(),
        partitions: &partitions,
    };
    let next = match draft.protocol {
        GroupProtocol::Share if current.epoch == target.epoch => return,
        GroupProtocol::Share => CurrentAssignment {
            epoch: target.epoch,
            previous_epoch: current.epoch,
            assigned: target.partitions.clone(),
            ..CurrentAssignment::default()
        },
        GroupProtocol::Streams => reconcile_tasks(state, id, current, target, owned),
        _ => reconcile(current, target, owned, |t, p| state.is_free(t, p, id)),
    };
    if next != *current {
        draft.record(ConsumerRecord::Current(id.clone(), Some(next)));
    }
}
