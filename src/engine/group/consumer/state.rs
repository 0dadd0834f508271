//! The state of a consumer group, built from its records. A clone only copies a few reference counters, so each
//! decision is tried on a clone (see [`super::draft`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::{ConsumerGroupState, MemberId};
use super::Partitions;
use super::stored::{
    ConsumerRecord, CurrentAssignment, GroupEpoch, MemberMetadata, MemberState, ResolvedRegex,
    TargetEpoch,
};
use super::streams::Topology;
use klamm_model::{Collect, Timestamp, TopicId};

/// A member, built from two kinds of records.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in super::super) struct ConsumerMember {
    pub metadata: MemberMetadata,
    pub current: CurrentAssignment,
}

impl ConsumerMember {
    /// Whether the member owns the partition, or still has to give it up. Until then, no other member may get it.
    pub fn owns(&self, topic: TopicId, partition: i32) -> bool {
        let CurrentAssignment {
            assigned, revoking, ..
        } = &self.current;
        assigned.contains(topic, partition) || revoking.contains(topic, partition)
    }

    /// Whether its assignment accounts for all that it reports. A standby task may have been promoted.
    pub fn covers(&self, owned: &Partitions) -> bool {
        let assigned = &self.current.assigned;
        match self.metadata.streams {
            Some(_) => owned
                .difference(assigned)
                .is_subset(&assigned.as_standbys()),
            None => owned.is_subset(assigned),
        }
    }

    pub fn speaks_classic(&self) -> bool {
        self.metadata.classic.is_some()
    }
}

/// Only [`ConsumerState::replay`] changes the state.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in super::super) struct ConsumerState {
    group: GroupEpoch,
    target: Option<TargetEpoch>,
    members: Arc<BTreeMap<MemberId, Arc<ConsumerMember>>>,
    targets: Arc<BTreeMap<MemberId, Arc<Partitions>>>,
    regexes: Arc<BTreeMap<Arc<str>, Arc<ResolvedRegex>>>,
    topology: Option<Arc<Topology>>,
}

impl ConsumerState {
    /// Applies a record. Applying it again has no effect.
    pub fn replay(&mut self, record: &ConsumerRecord) {
        match record.clone() {
            ConsumerRecord::Group(group) => self.group = group.unwrap_or_default(),
            ConsumerRecord::Member(id, Some(metadata)) => self.member_mut(id).metadata = metadata,
            ConsumerRecord::Member(id, None) => set(&mut self.members, id, None),
            ConsumerRecord::Current(id, Some(current)) => self.member_mut(id).current = current,
            ConsumerRecord::Current(id, None) => {
                if self.members.contains_key(&id) {
                    self.member_mut(id).current = CurrentAssignment::default();
                }
            }
            ConsumerRecord::TargetEpoch(target) => self.target = target,
            ConsumerRecord::Target(id, target) => set(&mut self.targets, id, target),
            ConsumerRecord::Regex(regex, resolved) => set(&mut self.regexes, regex, resolved),
            ConsumerRecord::Topology(topology) => self.topology = topology,
        }
    }

    fn member_mut(&mut self, id: MemberId) -> &mut ConsumerMember {
        let members = Arc::make_mut(&mut self.members);
        Arc::make_mut(members.entry(id).or_default())
    }

    /// Whether the group doesn't exist.
    pub fn is_absent(&self) -> bool {
        self.group.epoch == 0 && self.members.is_empty()
    }

    pub fn epoch(&self) -> i32 {
        self.group.epoch
    }

    pub fn metadata_hash(&self) -> i64 {
        self.group.metadata_hash
    }

    /// The group epoch that the target assignment was computed for.
    pub fn target_epoch(&self) -> i32 {
        self.target.map_or(0, |target| target.epoch)
    }

    /// When the group became empty, taken from the time of its target assignment. `None` if it has members, or if its
    /// records were written by a build that computed no target for empty groups.
    pub fn empty_since(&self) -> Option<Timestamp> {
        let target = self.target.filter(|it| it.epoch == self.group.epoch);
        let since = target.map(|target| target.timestamp);
        since.filter(|_| self.members.is_empty())
    }

    pub fn members(&self) -> &BTreeMap<MemberId, Arc<ConsumerMember>> {
        &self.members
    }

    pub fn member(&self, id: &str) -> Option<&Arc<ConsumerMember>> {
        self.members.get(id)
    }

    /// The current member of a static instance.
    pub fn of_instance(&self, instance: &str) -> Option<(&MemberId, &Arc<ConsumerMember>)> {
        let is_it = |member: &ConsumerMember| member.metadata.instance.as_deref() == Some(instance);
        self.members.iter().find(|(_, member)| is_it(member))
    }

    pub fn targets(&self) -> &BTreeMap<MemberId, Arc<Partitions>> {
        &self.targets
    }

    pub fn target(&self, id: &str) -> Arc<Partitions> {
        self.targets.get(id).cloned().unwrap_or_default()
    }

    pub fn regexes(&self) -> &BTreeMap<Arc<str>, Arc<ResolvedRegex>> {
        &self.regexes
    }

    /// Only a streams group has one.
    pub fn topology(&self) -> Option<&Arc<Topology>> {
        self.topology.as_ref()
    }

    /// Whether no member other than `but_for` owns the partition or still has to give it up.
    pub fn is_free(&self, topic: TopicId, partition: i32, but_for: &MemberId) -> bool {
        let mut others = self.members.iter().filter(|(id, _)| *id != but_for);
        others.all(|(_, member)| !member.owns(topic, partition))
    }

    /// The names of all topics that the member subscribes to, whether or not they exist.
    pub fn topic_names_of<'a>(
        &'a self,
        member: &'a MemberMetadata,
    ) -> impl Iterator<Item = &'a Arc<str>> {
        let regex = member.topic_regex.as_ref();
        let resolved = regex.and_then(|regex| self.regexes.get(regex));
        let resolved = resolved.into_iter().flat_map(|resolved| &resolved.topics);
        member.topic_names.iter().chain(resolved)
    }

    /// The names of all topics that any member subscribes to.
    pub fn topic_names(&self) -> BTreeSet<&Arc<str>> {
        let members = self.members.values();
        members
            .flat_map(|member| self.topic_names_of(&member.metadata))
            .collect_set()
    }

    pub fn state(&self) -> ConsumerGroupState {
        let has_arrived = |member: &ConsumerMember| {
            member.current.state == MemberState::Stable
                && member.current.epoch == self.target_epoch()
        };
        if self.members.is_empty() {
            ConsumerGroupState::Empty
        } else if self.topology.is_some() && self.metadata_hash() == 0 {
            ConsumerGroupState::NotReady
        } else if self.group.epoch > self.target_epoch() {
            ConsumerGroupState::Assigning
        } else if self.members.values().all(|member| has_arrived(member)) {
            ConsumerGroupState::Stable
        } else {
            ConsumerGroupState::Reconciling
        }
    }

    /// Whether the member has to wait because others haven't given up partitions of its target.
    pub fn waits_for_others(&self, id: &MemberId) -> bool {
        let target = self.target(id.as_str());
        let Some(member) = self.members.get(id) else {
            return false;
        };
        let missing = target.difference(&member.current.assigned);

        missing.iter().any(|(t, p)| !self.is_free(t, p, id))
    }

    /// The tombstones that delete the whole group.
    pub fn tombstones(&self) -> Vec<ConsumerRecord> {
        let mut records = Vec::new();
        for id in self.members.keys() {
            records.extend(member_tombstones(id));
        }
        let targets = self.targets.keys();
        let strays = targets.filter(|id| !self.members.contains_key(*id));
        records.extend(strays.map(|id| ConsumerRecord::Target(id.clone(), None)));
        let regexes = self.regexes.keys();
        records.extend(regexes.map(|regex| ConsumerRecord::Regex(regex.clone(), None)));
        records.extend(
            self.topology
                .is_some()
                .then_some(ConsumerRecord::Topology(None)),
        );
        records.push(ConsumerRecord::TargetEpoch(None));
        records.push(ConsumerRecord::Group(None));
        records
    }
}

/// The tombstones that delete a member.
pub(super) fn member_tombstones(id: &MemberId) -> [ConsumerRecord; 3] {
    [
        ConsumerRecord::Current(id.clone(), None),
        ConsumerRecord::Target(id.clone(), None),
        ConsumerRecord::Member(id.clone(), None),
    ]
}

/// Sets an entry of a shared map, or removes it for a tombstone.
fn set<K: Clone + Ord, V>(map: &mut Arc<BTreeMap<K, Arc<V>>>, key: K, value: Option<V>) {
    match value {
        Some(value) => Arc::make_mut(map).insert(key, Arc::new(value)),
        None => Arc::make_mut(map).remove(&key),
    };
}
