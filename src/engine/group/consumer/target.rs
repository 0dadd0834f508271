//! The target assignment, computed for each group epoch: which member shall own which partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::MemberId;
use super::super::assignor::{Assignor, GroupAssignment, GroupSpec, MemberSpec};
use super::draft::{Draft, Moment};
use super::stored::{ConsumerRecord, TargetEpoch};
use super::subscription::racks_of;
use super::{ConsumerSettings, ConsumerState, Partitions};
use crate::group::GroupProtocol;
use crate::group::assignor::shared;
use crate::metadata::Topic;
use klamm_model::{Collect, TopicId};

/// The assignor that most members request. If no member requests one, the first in the configuration.
pub(super) fn assignor_of(state: &ConsumerState, settings: &ConsumerSettings) -> Assignor {
    let mut votes: BTreeMap<Assignor, usize> = BTreeMap::new();
    for member in state.members().values() {
        let wanted = member.metadata.assignor.as_deref();
        if let Some(wanted) = wanted.and_then(Assignor::from_name) {
            *votes.entry(wanted).or_default() += 1;
        }
    }
    let most = votes.into_iter().max_by_key(|(_, count)| *count);
    most.map_or(settings.default_assignor(), |(assignor, _)| assignor)
}

/// Computes the target assignment for the current group epoch.
pub(super) fn retarget(draft: &mut Draft, moment: Moment<'_>) {
    let spec = spec(draft.state(), moment);
    let targets = match draft.protocol {
        GroupProtocol::Share => shared::assign(&spec),
        _ => assignor_of(draft.state(), moment.settings).assign(&spec),
    };
    set_targets(draft, moment, targets);
}

/// Records the target assignment for the current group epoch.
pub(super) fn set_targets(draft: &mut Draft, moment: Moment<'_>, targets: GroupAssignment) {
    for (id, target) in targets {
        let before = draft.state().targets().get(&id);
        if before.is_none_or(|before| **before != target) {
            draft.record(ConsumerRecord::Target(id, Some(target)));
        }
    }
    let epoch = TargetEpoch {
        epoch: draft.state().epoch(),
        timestamp: moment.now,
    };
    draft.record(ConsumerRecord::TargetEpoch(Some(epoch)));
}

fn spec<'a>(state: &'a ConsumerState, moment: Moment<'a>) -> GroupSpec<'a> {
    let image = moment.image;
    let mut topics: BTreeMap<TopicId, &Arc<Topic>> = BTreeMap::new();
    let mut members: BTreeMap<&MemberId, MemberSpec<'a>> = BTreeMap::new();
    for (id, member) in state.members() {
        let names = state.topic_names_of(&member.metadata);
        let mine: Vec<&Arc<Topic>> = names.filter_map(|name| image.topic_by_name(name)).collect();
        topics.extend(mine.iter().map(|topic| (topic.id, *topic)));
        let spec = MemberSpec {
            instance: member.metadata.instance.as_deref(),
            rack: member.metadata.rack.as_deref(),
            topics: mine.iter().map(|topic| topic.id).collect_set(),
            before: Partitions::clone(&state.target(id.as_str())),
        };
        members.insert(id, spec);
    }
    let racks = topics.into_iter().map(|(id, topic)| {
        let racks: Vec<BTreeSet<&str>> = racks_of(topic, image).collect();
        (id, racks)
    });
    GroupSpec {
        members,
        topics: racks.collect_map(),
    }
}
