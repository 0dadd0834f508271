//! StreamsGroupHeartbeat. It has the steps of a consumer's heartbeat, with a topology in place of the subscription.

use std::sync::Arc;

use super::transient::Plan;
use super::{
    Status, StatusCode, StreamsHeartbeatAnswer, StreamsHeartbeatRequest, StreamsMember, Topology,
    Transient, assignor, endpoints,
};
use crate::group::consumer::ConsumerState;
use crate::group::consumer::draft::{Draft, Moment};
use crate::group::consumer::group::Outcome;
use crate::group::consumer::heartbeat::{
    answer, check_member, check_room, invalid, outcome, step, updated_metadata,
};
use crate::group::consumer::membership::{admit, leave};
use crate::group::consumer::target::set_targets;
use crate::group::{
    Answer, ConsumerRecord, GroupEpoch, JOIN_EPOCH, MemberMetadata, Partitions, STATIC_LEAVE_EPOCH,
    Viewer,
};
use klamm_model::{Collect, ErrorCode, Refusal, Uptime};

/// The limit for a member's process id, endpoint and tags together.
const MEMBER_BYTES_MAX: usize = 16 * 1024;
/// Kafka Streams stops if a source topic is missing for two heartbeat intervals. This gives it as long as Kafka does.
const MISSING_SOURCES_INTERVAL_MS: i32 = 5_000;

/// Checks that don't depend on the group's state.
pub(in crate::group) fn check(request: &StreamsHeartbeatRequest) -> Result<(), Refusal> {
    let common = &request.common;
    check_member(common)?;
    match (common.epoch, &request.topology) {
        (JOIN_EPOCH, _) if common.owned.as_ref().is_none_or(|it| !it.is_empty()) => {
            invalid("Tasks must be empty when (re-)joining.")
        }
        (JOIN_EPOCH, None) => invalid("Topology must be non-null when (re-)joining."),
        (JOIN_EPOCH, Some(topology)) => topology
            .check()
            .map_err(|reason| Refusal::new(ErrorCode::StreamsInvalidTopology, reason)),
        (_, Some(_)) => invalid("Topology can only be provided when (re-)joining."),
        (_, None) => Ok(()),
    }
}

pub(in crate::group::consumer) fn heartbeat(
    draft: &mut Draft,
    moment: Moment<'_>,
    now: Uptime,
    transient: &mut Transient,
    request: &StreamsHeartbeatRequest,
) -> Outcome {
    let common = &request.common;
    outcome(draft, moment, common, Answer::StreamsHeartbeat, |draft| {
        let mut answer = match common.epoch < JOIN_EPOCH {
            true => StreamsHeartbeatAnswer {
                common: leave(draft, moment, common)?,
                ..Default::default()
            },
            false => stay(draft, moment, now, transient, request)?,
        };
        if request.requests_shutdown {
            transient
                .shutdown_by
                .get_or_insert_with(|| common.member.clone());
        }
        if let Some(member) = transient
            .shutdown_by
            .as_ref()
            .filter(|_| common.epoch >= JOIN_EPOCH)
        {
            let detail = format!(
                "Streams group member {member} encountered a fatal error and requested a shutdown for the entire application."
            );
            answer
                .statuses
                .push(StatusCode::ShutdownApplication.with(detail));
        }
        Ok(answer)
    })
}

fn stay(
    draft: &mut Draft,
    moment: Moment<'_>,
    now: Uptime,
    transient: &mut Transient,
    request: &StreamsHeartbeatRequest,
) -> Result<StreamsHeartbeatAnswer, Refusal> {
    let before = draft.state().clone();
    admit(draft, moment, &request.common)?;
    let topology = agree_on_topology(draft, moment, request)?;
    let (member, has_changed) = update_member(draft, moment, request)?;

    // Nothing is refused from here on, so the transient state may change.
    let plan = transient.plan(
        draft.group(),
        &topology,
        moment.image,
        &moment.settings.defaults,
    );
    if has_stopped(&before) {
        transient.shutdown_by = None;
    }
    if before.members().is_empty() {
        transient.delayed_until = Some(now + plan.config.initial_delay_ms);
    }
    if let Ok(layout) = &plan.layout {
        transient.note_progress(request, layout);
    }
    let delay = transient
        .delayed_until
        .filter(|until| now < *until)
        .map(|_| {
            StatusCode::AssignmentDelayed
                .with("Assignment delayed due to the configured initial rebalance delay.".into())
        });
    let mut statuses = Vec::from_iter(plan.obstacle().into_iter().chain(delay));
    retarget(
        draft,
        moment,
        transient,
        statuses.is_empty().then_some(&*plan),
        has_changed,
    );
    statuses.extend(member_statuses(&member, &plan));

    let mut common = match transient.must_report_first(draft.state(), &request.common) {
        true => answer(draft, moment, &request.common, false),
        false => step(draft, moment, &request.common),
    };
    if statuses
        .iter()
        .any(|it| it.code == StatusCode::MissingSourceTopics)
    {
        let patient = MISSING_SOURCES_INTERVAL_MS.min(moment.timing.session_timeout_ms / 3);
        common.heartbeat_interval_ms = common.heartbeat_interval_ms.max(patient);
    }
    let endpoints_epoch = endpoints::epoch(draft.state());
    let lacks_endpoints =
        request.common.epoch == JOIN_EPOCH || request.endpoints_epoch != endpoints_epoch;
    Ok(StreamsHeartbeatAnswer {
        common,
        statuses,
        missing_topics: plan
            .layout
            .as_ref()
            .map(|it| it.missing.clone())
            .unwrap_or_default(),
        endpoints_epoch,
        endpoints: lacks_endpoints.then(|| endpoints::list(draft.state(), &plan)),
    })
}

/// Whether no instance of the application is running.
fn has_stopped(state: &ConsumerState) -> bool {
    state
        .members()
        .values()
        .all(|it| it.current.epoch == STATIC_LEAVE_EPOCH)
}

/// The first member sets the group's topology. Later ones must have the same, or one of an earlier epoch.
fn agree_on_topology(
    draft: &mut Draft,
    moment: Moment<'_>,
    request: &StreamsHeartbeatRequest,
) -> Result<Arc<Topology>, Refusal> {
    let known = draft.state().topology().cloned();
    let Some(sent) = request
        .topology
        .as_ref()
        .filter(|sent| known.as_ref() != Some(sent))
    else {
        return known.ok_or_else(|| ErrorCode::UnknownMemberId.into());
    };
    match known {
        Some(known) if sent.epoch < known.epoch => {
            let may_describe = |viewer: &Viewer| {
                known
                    .topics()
                    .iter()
                    .all(|topic| viewer.may_describe(moment.image.access(), topic))
            };
            return match request.common.viewer.as_ref().is_none_or(may_describe) {
                true => Ok(known),
                false => Err(ErrorCode::TopicAuthorizationFailed.into()),
            };
        }
        Some(_) if !draft.state().members().is_empty() => {
            invalid(
                "The group's members have another topology. Stop all of them, and wait until they have left, before you change it.",
            )?;
        }
        known => check_room(moment, known.map_or(0, |it| it.size()), sent.size())?,
    }
    draft.record(ConsumerRecord::Topology(Some(sent.clone())));
    Ok(sent.clone())
}

/// Returns the member's data, and whether they require a new assignment.
fn update_member(
    draft: &mut Draft,
    moment: Moment<'_>,
    request: &StreamsHeartbeatRequest,
) -> Result<(StreamsMember, bool), Refusal> {
    let id = &request.common.member;
    let before = draft
        .state()
        .member(id.as_str())
        .cloned()
        .unwrap_or_default();
    let before = &before.metadata;
    let kept = match &request.topology {
        Some(topology) => StreamsMember {
            topology_epoch: topology.epoch,
            process: id.0.clone(),
            ..Default::default()
        },
        None => before.streams.clone().unwrap_or_default(),
    };
    let member = StreamsMember {
        topology_epoch: kept.topology_epoch,
        process: request.process.clone().unwrap_or(kept.process),
        endpoint: request.endpoint.clone().or(kept.endpoint),
        tags: request.tags.clone().unwrap_or(kept.tags),
    };
    if member.size() > MEMBER_BYTES_MAX {
        invalid(&format!(
            "A member's process id, endpoint and tags can have at most {MEMBER_BYTES_MAX} bytes."
        ))?;
    }
    let metadata = MemberMetadata {
        streams: Some(member.clone()),
        ..updated_metadata(before, &request.common)
    };
    check_room(moment, before.size(), metadata.size())?;
    let has_changed = metadata.streams != before.streams;
    if metadata != *before {
        draft.record(ConsumerRecord::Member(id.clone(), Some(metadata)));
    }
    Ok((member, has_changed))
}

/// Begins an epoch if the members or the plan have changed, and computes its target. Without a plan, nobody gets tasks.
fn retarget(
    draft: &mut Draft,
    moment: Moment<'_>,
    transient: &Transient,
    plan: Option<&Plan>,
    members_have_changed: bool,
) {
    let metadata_hash = plan.map_or(0, |it| it.hash);
    if members_have_changed || metadata_hash != draft.state().metadata_hash() {
        let epoch = draft.state().epoch().saturating_add(1);
        draft.record(ConsumerRecord::Group(Some(GroupEpoch {
            epoch,
            metadata_hash,
        })));
    }
    let state = draft.state();
    if state.epoch() > state.target_epoch() {
        let targets = match plan {
            Some(plan) => assignor::assign(state, plan, &transient.progress),
            None => state
                .members()
                .keys()
                .map(|id| (id.clone(), Partitions::default()))
                .collect_map(),
        };
        set_targets(draft, moment, targets);
    }
}

fn member_statuses(member: &StreamsMember, plan: &Plan) -> Vec<Status> {
    let mut statuses = Vec::new();
    let (own, current) = (member.topology_epoch, plan.topology.epoch);
    if own < current {
        statuses.push(StatusCode::StaleTopology.with(format!(
            "The member's topology epoch {own} is behind the group's topology epoch {current}."
        )));
    }
    let tags = plan.config.rack_tags.iter().map(String::as_str);
    let missing = Vec::from_iter(tags.filter(|tag| !member.tags.contains_key(*tag))).join(", ");
    if !missing.is_empty() {
        statuses.push(StatusCode::MissingClientTags.with(format!(
            "Standby tasks are placed by client tags that this member lacks: {missing}. Set \
             client.tag.NAME for each."
        )));
    }
    statuses
}
