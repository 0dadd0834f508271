//! Changes a group's protocol while its members are active (`group.consumer.migration.policy`).
//!
//! A classic group becomes a consumer group when a member of the consumer protocol joins. The existing members keep
//! their partitions and become classic members of the consumer group ([`super::classic_members`]). A consumer group
//! becomes a classic group when its last member of the consumer protocol has gone and classic members remain; these
//! have to rejoin. Either way, a single write deletes the records of the old group and adds those of the new one.
//!
//! A group without members takes the protocol of the next member that joins. Its generations and epochs continue, while
//! Kafka restarts them at 1. So each number stands for only one point in the group's history.

use std::sync::Arc;

use super::super::member::Member;
use super::super::rebalance::Group;
use super::super::{GroupRecord, GroupSettings, MemberId, StoredGroup, StoredMember};
use super::classic_members::assignment_of;
use super::draft::{Draft, Moment};
use super::stored::{
    ClassicMember, ConsumerRecord, CurrentAssignment, GroupEpoch, MemberMetadata, MemberState,
    TargetEpoch,
};
use super::{ConsumerState, Partitions};
use crate::metadata::MetadataImage;
use klamm_model::{Collect, ErrorCode, Refusal, Timestamp};
use klamm_wire::consumer_protocol::{CONSUMER, NamedPartitions, Subscription, decode_assignment};

/// The records that must be written before a consumer group of this name can start.
pub(in super::super) fn upgrade<T>(
    group: &Group<T>,
    settings: &GroupSettings,
    image: &MetadataImage,
    now: Timestamp,
) -> Result<Vec<GroupRecord>, Refusal> {
    let tombstone = GroupRecord::Group {
        group: group.id.clone(),
        stored: None,
    };
    let epochs = [
        ConsumerRecord::Group(Some(GroupEpoch {
            epoch: group.generation,
            metadata_hash: 0,
        })),
        ConsumerRecord::TargetEpoch(Some(TargetEpoch {
            epoch: group.generation,
            timestamp: now,
        })),
    ];
    let consumer = |record| GroupRecord::Consumer {
        group: group.id.clone(),
        record,
    };
    if group.members.is_empty() {
        // A group that was never written needs no tombstone.
        let written = group.stored.is_some() || group.generation > 0;
        let tombstone = written.then_some(tombstone).into_iter();
        let epochs = epochs.into_iter().filter(|_| group.generation > 0);
        return Ok(tombstone.chain(epochs.map(consumer)).collect());
    }
    let not_consumer = |why: &str| {
        let message = format!("Group {} is not a consumer group{why}.", group.id);
        Refusal::new(ErrorCode::GroupIdNotFound, message)
    };
    if !settings.consumer.migration.upgrades() || group.protocol_type.as_deref() != Some(CONSUMER) {
        return Err(not_consumer(""));
    }
    if group.members.len() > settings.consumer.max_size {
        return Err(not_consumer(", and has too many members to become one"));
    }
    let unreadable =
        || not_consumer(", and its members' subscriptions or assignments can't be decoded");
    let mut taken = Partitions::default();
    let mut assignments = Vec::with_capacity(group.members.len());
    for member in group.members.values() {
        let assigned = decode_assignment(&member.assignment).ok_or_else(unreadable)?;
        assignments.push(take(assigned, image, &mut taken));
    }
    let mut records = Vec::from(epochs);
    for (member, assigned) in group.members.values().zip(assignments) {
        let converted = convert(group, member, assigned, image, &mut taken);
        let (metadata, current) = converted.ok_or_else(unreadable)?;
        let id = &member.id;
        let target = current.assigned.clone();
        records.push(ConsumerRecord::Member(id.clone(), Some(metadata)));
        records.push(ConsumerRecord::Target(id.clone(), Some(target)));
        records.push(ConsumerRecord::Current(id.clone(), Some(current)));
    }
    let records = records.into_iter().map(consumer);
    Ok(std::iter::once(tombstone).chain(records).collect())
}

/// Takes the partitions whose topics exist and that haven't been taken yet.
fn take(
    partitions: NamedPartitions<'_>,
    image: &MetadataImage,
    taken: &mut Partitions,
) -> Partitions {
    let known = partitions.into_iter().filter_map(|(name, numbers)| {
        let topic = image.topic_by_name(name)?;
        Some(numbers.into_iter().map(|number| (topic.id, number)))
    });
    let free = known.flatten().filter(|(t, p)| !taken.contains(*t, *p));
    let free: Partitions = free.collect();
    taken.extend(free.iter());
    free
}

/// Converts a member. It keeps its last assignment, and the partitions that it reported as owned: it may not have
/// revoked those yet, and no other member may get them before it has. If two members were assigned the same partition,
/// only one of them keeps it. A partition that is assigned to one member can't be claimed by another that only reports
/// it as owned.
fn convert<T>(
    group: &Group<T>,
    member: &Member<T>,
    assigned: Partitions,
    image: &MetadataImage,
    taken: &mut Partitions,
) -> Option<(MemberMetadata, CurrentAssignment)> {
    let sent = member.subscription(group.protocol.as_deref());
    let sent = Subscription::decode(&sent)?;
    let mut owned = assigned;
    owned.extend(take(sent.owned, image, taken).iter());
    let metadata = MemberMetadata {
        instance: member.instance.clone(),
        rack: sent.rack.map(Into::into),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        topic_names: sent.topics.iter().map(|name| (*name).into()).collect_set(),
        topic_regex: None,
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        assignor: None,
        streams: None,
        classic: Some(ClassicMember {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols.clone(),
        }),
    };
    let current = CurrentAssignment {
        epoch: group.generation,
        previous_epoch: group.generation,
        state: MemberState::Stable,
        since: owned.iter().map(|it| (it, group.generation)).collect_map(),
        assigned: owned,
        revoking: Partitions::default(),
    };
    Some((metadata, current))
}

/// Converts the group to a classic group if only classic members are left, and `before` had others.
pub(super) fn downgrade_if_due(
    draft: &mut Draft,
    moment: Moment<'_>,
    before: &ConsumerState,
    classic_size_max: usize,
) {
    let members = draft.state().members();
    let is_due = !members.is_empty()
        && members.len() <= classic_size_max
        && members.values().all(|member| member.speaks_classic())
        && !before
            .members()
            .values()
            .all(|member| member.speaks_classic())
        && moment.settings.migration.downgrades();
    if !is_due {
        return;
    }
    // Members that are up to date then learn of a rebalance, and don't get an error about an old generation.
    let epochs = draft.state().members().values();
    let epochs = epochs.map(|member| member.current.epoch);
    let generation = epochs.fold(before.epoch(), i32::max);
    downgrade(draft, moment, generation);
}

/// Converts the group to a classic group with this generation. If it is 0, the group has no history, and no classic
/// group is written.
pub(super) fn downgrade(draft: &mut Draft, moment: Moment<'_>, generation: i32) {
    let stored = (generation > 0).then(|| classic(draft.state(), generation, moment));
    draft.record_all(draft.state().tombstones());
    if stored.is_some() {
        let group = draft.group().clone();
        draft.record_classic(GroupRecord::Group { group, stored });
    }
}

fn classic(state: &ConsumerState, generation: i32, moment: Moment<'_>) -> StoredGroup {
    let classic = |id: &MemberId| state.member(id.as_str())?.metadata.classic.as_ref();
    let all_speak = |name: &Arc<str>| {
        let mut members = state.members().keys().filter_map(classic);
        members.all(|member| member.protocols.iter().any(|(other, _)| other == name))
    };
    let first = state.members().keys().next();
    let offered = first.and_then(classic).map(|first| &first.protocols);
    let mut offered = offered.into_iter().flatten().map(|(name, _)| name);
    let protocol = offered.find(|name| all_speak(name));
    let members = state.members().iter().filter_map(|(id, member)| {
        let classic = member.metadata.classic.as_ref()?;
        let mut protocols = classic.protocols.iter();
        let sent = protocols.find(|(name, _)| Some(name) == protocol);
        Some(StoredMember {
            member: id.clone(),
            instance: member.metadata.instance.clone(),
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            rebalance_timeout_ms: member.metadata.rebalance_timeout_ms,
            session_timeout_ms: classic.session_timeout_ms,
            subscription: sent.map(|(_, sent)| sent.clone()).unwrap_or_default(),
            assignment: assignment_of(member, classic, moment.image),
        })
    });
    StoredGroup {
        protocol_type: CONSUMER.into(),
        generation,
        protocol: protocol.cloned(),
        // All members have to rejoin, even if the coordinator changes before they learn of it.
        leader: None,
        state_timestamp: moment.now,
        members: members.collect(),
    }
}
