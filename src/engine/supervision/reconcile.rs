//! Brings the replicas into agreement with the metadata. Only the partitions that have changed are examined.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::close::End;
use super::replica::{LocalReplica, Phase};
use super::{Assignment, Cleanup, Effect, ExistingReplica, IfLost, Role, Supervision};
use crate::metadata::internal_topics::InternalTopic;
use crate::metadata::{MetadataImage, Partition, Topic, TopicConfig, TopicDelta, partition_ids_of};
use crate::replica::Protection;
use klamm_model::{BrokerId, Incarnation, PartitionId, TopicId};

impl Supervision {
    /// Handles a change of the metadata. `find` is called for each partition that is new here.
    pub fn reconcile(
        &mut self,
        image: &MetadataImage,
        mut find: impl FnMut(PartitionId, &Topic) -> ExistingReplica,
    ) -> Vec<Effect> {
        let (mut effects, mut published) = (Vec::new(), Vec::new());
        if self.end != End::NotYet || !self.accepts(image) {
            return effects;
        }
        let earlier = std::mem::replace(&mut self.image, image.clone());
        let was_registered = earlier.has_registered(self.node, self.incarnation);
        let has_new_defaults = self.update_defaults();
        for delta in image.topics_changed_since(&earlier) {
            if self.reconcile_topic(delta, &mut find, &mut effects) {
                published.push(delta.id);
            }
        }
        if has_new_defaults {
            published.retain(|id| image.topic(*id).is_none());
            published.extend(image.topics_by_id().map(|topic| topic.id));
        }
        if self.has_seen_metadata && (has_new_defaults || was_registered != self.is_registered()) {
            let awake = Vec::from_iter(self.replicas.keys().copied());
            effects.extend(awake.into_iter().filter_map(|id| self.update(id)));
        }
        if image.has_activated_since(&earlier) {
            self.compare_all();
        }
        self.has_seen_metadata = true;
        effects.extend(self.take_turns());
        effects.push(Effect::Publish(published));
        effects
    }

    /// Takes the dynamic broker configs from the image. Returns whether those that topics inherit have changed.
    fn update_defaults(&mut self) -> bool {
        let defaults = self.defaults.as_of(&self.image, Some(self.node));
        let earlier = std::mem::replace(&mut self.defaults, defaults);
        if self.defaults.is_same_for_topics(&earlier) {
            return false;
        }
        self.default_config = Arc::new(TopicConfig::resolve(&BTreeMap::new(), &self.defaults));
        self.configs.clear();
        true
    }

    /// Returns whether the topic's replicas on this node or its configs have changed.
    fn reconcile_topic(
        &mut self,
        delta: TopicDelta<'_>,
        find: &mut impl FnMut(PartitionId, &Topic) -> ExistingReplica,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let Some(topic) = delta.after else {
            self.configs.remove(&delta.id);
            let awake = self
                .replicas
                .range(partition_ids_of(delta.id))
                .map(|(id, _)| *id);
            let asleep = self
                .sleepers
                .range(partition_ids_of(delta.id))
                .map(|(id, _)| *id);
            for id in Vec::from_iter(awake.chain(asleep)) {
                effects.extend(self.give_up(id));
            }
            return true;
        };
        let is_reconfigured = delta.before.is_some_and(|it| it.configs != topic.configs);
        if is_reconfigured {
            self.configs.remove(&topic.id);
        }
        let (node, mut has_moved) = (self.node, false);
        for (number, partition) in delta.changed_partitions() {
            let id = topic.partition_id(number);
            let before = delta.before.and_then(|it| it.partition(number));
            let was_here = before.is_some_and(|it| it.replicas.contains(&node));
            let is_here = partition.replicas.contains(&node);
            has_moved |= was_here != is_here;
            self.track_eligibility(id, before, partition);
            if is_here && self.sleepers.contains_key(&id) {
                let is_new_epoch =
                    before.is_none_or(|it| it.leader_epoch != partition.leader_epoch);
                effects.extend(
                    is_new_epoch
                        .then(|| self.show_asleep(id, partition))
                        .flatten(),
                );
                self.end_proposal(id);
                self.compare_later(id, partition);
            } else if is_here && self.replicas.contains_key(&id) {
                effects.extend(self.update(id));
            } else if is_here {
                effects.extend(self.adopt(id, partition, find(id, topic)));
            } else if was_here {
                effects.extend(self.give_up(id));
            }
        }
        if is_reconfigured {
            let awake = Vec::from_iter(
                self.replicas
                    .range(partition_ids_of(topic.id))
                    .map(|(id, _)| *id),
            );
            effects.extend(awake.into_iter().filter_map(|id| self.update(id)));
        }
        has_moved || is_reconfigured
    }

    /// Takes over a partition that is new to this supervisor.
    fn adopt(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        found: ExistingReplica,
    ) -> Vec<Effect> {
        if let Some(effects) = self.adopt_sleeper(id, partition, found) {
            return effects;
        }
        self.add_replica(id)
            .map_or_else(Vec::new, |replica| replica.adopt(id, found))
    }

    /// Gives the current metadata to a replica that is awake.
    fn update(&mut self, id: PartitionId) -> Option<Effect> {
        let assignment = self.assignment(id)?;
        let partition = &assignment.partition;
        let (role, if_lost) = (Role::of(self.node, partition), self.if_lost(partition));
        let replica = self
            .replicas
            .get_mut(&id)
            .filter(|_| partition.replicas.contains(&self.node))?;
        replica.if_lost = if_lost;
        replica.update(id, assignment, role)
    }

    /// Adds a replica that is awake. `None` if the metadata don't have its partition.
    pub(super) fn add_replica(&mut self, id: PartitionId) -> Option<&mut LocalReplica> {
        let assignment = self.assignment(id)?;
        let partition = &assignment.partition;
        let (role, if_lost) = (Role::of(self.node, partition), self.if_lost(partition));
        let replica = LocalReplica {
            if_lost,
            ..LocalReplica::new(assignment, role)
        };
        Some(self.replicas.entry(id).or_insert(replica))
    }

    fn assignment(&mut self, id: PartitionId) -> Option<Assignment> {
        let partition = self.image.partition(id)?.clone();
        let protection = Protection {
            // A controller of an earlier release doesn't record its unclean elections.
            keeps_from: (self.image.compares_logs()).then_some(partition.outage.unclean_in),
            doubts_before: partition.outage.recovered_in,
        };
        Some(Assignment {
            partition,
            config: self.config(id.topic_id)?,
            protection,
        })
    }

    pub(super) fn config(&mut self, id: TopicId) -> Option<Arc<TopicConfig>> {
        let topic = self.image.topic(id)?;
        if topic.configs.is_empty() && InternalTopic::of(topic.name.as_str(), id).is_none() {
            return Some(self.default_config.clone());
        }
        let resolve = || Arc::new(TopicConfig::of(topic, &self.defaults));
        Some(self.configs.entry(id).or_insert_with(resolve).clone())
    }

    pub(super) fn is_registered(&self) -> bool {
        self.image.has_registered(self.node, self.incarnation)
    }

    fn if_lost(&self, partition: &Partition) -> IfLost {
        let node = self.node;
        let is_led = ![BrokerId::NONE, node].contains(&partition.leader);
        let counts = partition.isr.contains(&node) || partition.eligible_leaders.contains(&node);
        match self.is_registered() && is_led && !counts {
            true => IfLost::BeginEmpty,
            false => IfLost::Refuse,
        }
    }

    /// Handles what the previous supervisor has left of a partition that no longer belongs to this node. To be called
    /// after the first [`Supervision::reconcile`].
    pub fn take_over(&mut self, id: PartitionId, found: ExistingReplica) -> Option<Effect> {
        if let Some(replica) = self.add_replica(id) {
            replica.resume(found);
        }
        self.give_up(id)
    }

    /// The partition no longer has a replica here. Its data is deleted if its topic is deleted or if other brokers have
    /// the data.
    pub(super) fn give_up(&mut self, id: PartitionId) -> Option<Effect> {
        self.eligible_in_this_run.remove(&id);
        let has_moved = has_moved_away(&self.image, self.node, self.incarnation, id);
        let cleanup = match has_moved || self.image.was_deleted(id.topic_id) {
            true => Cleanup::DeleteData,
            false => Cleanup::KeepData,
        };
        if let Some(replica) = self.rouse(id) {
            replica.phase = Phase::Offline;
        }
        let Some(replica) = self.replicas.get_mut(&id) else {
            return Some(Effect::Close { id, cleanup });
        };
        match replica.phase {
            Phase::Opening | Phase::FallingAsleep(_) | Phase::Releasing | Phase::CleaningUp => {
                replica.unwanted = Some(cleanup);
                None
            }
            // The partition may return to this node, and then the old replica must not be running any more.
            Phase::Running(_) if has_moved => {
                replica.unwanted = Some(cleanup);
                Some(replica.release(id))
            }
            Phase::LeaderDied(_) | Phase::Lost | Phase::Offline if has_moved => {
                Some(self.clean_up(id, cleanup))
            }
            Phase::Running(_) | Phase::LeaderDied(_) | Phase::Lost | Phase::Offline => {
                self.replicas.remove(&id);
                Some(Effect::Close { id, cleanup })
            }
        }
    }

    /// A topic as requests find it here: its metadata, its configs, and the partitions that have a replica on this node.
    /// `None` if there are none.
    pub fn published(
        &mut self,
        id: TopicId,
    ) -> Option<(&Topic, Arc<TopicConfig>, Vec<PartitionId>)> {
        let config = self.config(id)?;
        let topic = self.image.topic(id)?;
        let here = (topic.partitions.numbered()).filter(|(_, it)| it.replicas.contains(&self.node));
        let here = Vec::from_iter(here.map(|(number, _)| topic.partition_id(number)));
        (!here.is_empty()).then_some((topic, config, here))
    }
}

/// Whether the partition exists, but no longer has a replica on this node. An image that knows this run of the broker
/// is at least as new as the run, so it takes into account everything that was written here before.
pub fn has_moved_away(
    image: &MetadataImage,
    node: BrokerId,
    incarnation: Incarnation,
    id: PartitionId,
) -> bool {
    let partition = image.partition(id);
    image.has_registered(node, incarnation)
        && partition.is_some_and(|partition| !partition.replicas.contains(&node))
}
