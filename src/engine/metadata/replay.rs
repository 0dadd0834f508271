//! Replay: applies commands to the image.
//!
//! A command that doesn't match the image (such as one for a deleted topic) changes only the image's version. This is
//! needed for consistency: two controllers may briefly decide on different images, and then all nodes must drop the
//! same commands.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::command::VERSION_OF_BALANCING;
use super::image::DELETED_TOPICS_KEPT_MAX;
use super::voters::Voters;
use super::{
    Broker, BrokerEpoch, BrokerList, BrokerState, MetadataCommand, MetadataImage, Partition,
    PartitionChange, Topic,
};
use crate::health::Cause;
use klamm_model::{
    BrokerId, ClusterId, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionId, TopicId, TopicName,
};

impl MetadataImage {
    /// Applies a committed command to the image.
    pub fn replay(&mut self, command: &MetadataCommand) {
        use MetadataCommand as C;
        self.version += 1;
        match command {
            C::BootstrapCluster {
                cluster_id,
                metadata_version,
            } => self.bootstrap(cluster_id, *metadata_version),
            C::RegisterBroker {
                id,
                incarnation,
                endpoints,
                rack,
                state,
                metadata_version_max,
            } => self.register_broker(Broker {
                id: *id,
                incarnation: *incarnation,
                epoch: BrokerEpoch(i64::try_from(self.version).unwrap_or(i64::MAX)),
                endpoints: endpoints.clone(),
                rack: rack.clone(),
                state: *state,
                metadata_version_max: *metadata_version_max,
                slowness: None,
            }),
            C::CreateTopic {
                name,
                id,
                partitions,
                configs,
            } => self.create_topic(name, *id, partitions, configs),
            C::DeleteTopic { id } => self.delete_topic(*id),
            C::AddPartitions {
                id,
                first,
                partitions,
            } => self.add_partitions(*id, *first, partitions),
            C::SetTopicConfigs { id, set, removed } => self.set_topic_configs(*id, set, removed),
            C::SetBrokerConfigs {
                broker,
                set,
                removed,
            } => change_configs_of(&mut self.broker_configs, broker, set, removed),
            C::SetGroupConfigs {
                group,
                set,
                removed,
            } => change_configs_of(&mut self.group_configs, group, set, removed),
            C::SetMetricsSubscription { name, set, removed } => {
                change_configs_of(&mut self.metrics_subscriptions, name, set, removed)
            }
            C::ChangePartitionLeader {
                partition,
                leader,
                leader_epoch,
            } => self.change_leader(*partition, *leader, *leader_epoch),
            C::AllocateProducerIds { up_to, .. } => {
                self.next_producer_id = self.next_producer_id.max(*up_to);
            }
            C::UnregisterBroker { id, epoch } => self.unregister_broker(*id, *epoch),
            C::ChangeBrokerState {
                id,
                epoch,
                state,
                slowness,
            } => self.change_broker_state(*id, *epoch, *state, *slowness),
            C::ChangePartitions { topic, changes } => self.change_partitions(*topic, changes),
            C::ReadmitVoter { voter, directory } => self.readmit_voter(*voter, *directory),
            C::Remote(command) => self.replay_remote(command),
            C::SetVoters { voters, retired } => self.set_voters(voters, *retired),
            C::ReserveNodeId { id } => self.reserved_node_id = self.reserved_node_id.max(Some(*id)),
            C::SetMetadataVersion { version } => {
                self.metadata_version = self.metadata_version.max(*version);
            }
            C::SetCredential { .. }
            | C::DeleteCredential { .. }
            | C::CreateAcl { .. }
            | C::DeleteAcls { .. }
            | C::ChangeRole { .. }
            | C::SetTokenKey { .. } => self.change_access(command),
            C::SetQuotas {
                entity,
                thousandths,
            } => {
                let changed = self.quotas.changed(entity, thousandths);
                if !self.quotas.has(entity, &changed) {
                    Arc::make_mut(&mut self.quotas).set(entity, changed);
                }
            }
        }
    }

    fn bootstrap(&mut self, cluster_id: &ClusterId, metadata_version: u16) {
        if self.cluster_id.is_none() {
            self.cluster_id = Some(cluster_id.clone());
            self.metadata_version = metadata_version;
            self.balances_by_default = metadata_version >= VERSION_OF_BALANCING;
        }
    }

    fn readmit_voter(&mut self, voter: BrokerId, directory: DirectoryId) {
        Arc::make_mut(&mut self.readmitted).insert(voter, directory);
    }

    fn set_voters(&mut self, voters: &Voters, retired: Option<DirectoryId>) {
        let all_retired = Arc::make_mut(&mut self.retired_directories);
        all_retired.extend(retired);
        all_retired.retain(|it| voters.values().all(|voter| voter.directory != *it));
        self.voters = Some(Arc::new(voters.clone()));
    }

    /// Registers a broker. An update from the same incarnation keeps the broker's epoch, state and slowness.
    fn register_broker(&mut self, mut broker: Broker) {
        let id = broker.id;
        let known = self.brokers.get(&id);
        let same_life = known.filter(|known| known.incarnation == broker.incarnation);
        let is_restart = known.is_some() && same_life.is_none();
        if let Some(known) = same_life {
            broker.epoch = known.epoch;
            broker.state = known.state;
            broker.slowness = known.slowness;
        }
        Arc::make_mut(&mut self.brokers).insert(id, Arc::new(broker));
        if is_restart {
            self.raise_leader_epochs_of(id);
        }
    }

    fn unregister_broker(&mut self, id: BrokerId, epoch: BrokerEpoch) {
        if self.brokers.get(&id).is_some_and(|b| b.epoch == epoch) {
            Arc::make_mut(&mut self.brokers).remove(&id);
            Arc::make_mut(&mut self.remote).brokers.remove(&id);
        }
    }

    fn change_broker_state(
        &mut self,
        id: BrokerId,
        epoch: BrokerEpoch,
        state: BrokerState,
        slowness: Option<Cause>,
    ) {
        let fits = self.brokers.get(&id).is_some_and(|b| b.epoch == epoch);
        if !fits {
            return;
        }
        if let Some(broker) = Arc::make_mut(&mut self.brokers).get_mut(&id) {
            let broker = Arc::make_mut(broker);
            (broker.state, broker.slowness) = (state, slowness);
        }
    }

    fn raise_leader_epochs_of(&mut self, broker: BrokerId) {
        let before = self.clone();
        for (id, _, partition) in before.partitions_on(broker) {
            if partition.leader == broker {
                self.change_leader(id, broker, partition.leader_epoch.next());
            }
        }
    }

    fn create_topic(
        &mut self,
        name: &TopicName,
        id: TopicId,
        partitions: &[Vec<BrokerId>],
        configs: &BTreeMap<String, String>,
    ) {
        self.topics.insert(Arc::new(Topic {
            id,
            name: name.clone(),
            partitions: self.new_partitions(partitions).into(),
            configs: configs.clone(),
        }));
    }

    fn delete_topic(&mut self, id: TopicId) {
        if let Some(topic) = self.topics.remove(id) {
            self.remember_for_purge(topic);
            self.remember_deleted(id);
        }
    }

    fn remember_deleted(&mut self, id: TopicId) {
        let deleted = Arc::make_mut(&mut self.deleted_topics);
        if deleted.len() == DELETED_TOPICS_KEPT_MAX {
            deleted.pop_front();
        }
        deleted.push_back(id);
    }

    fn add_partitions(&mut self, id: TopicId, first: i32, partitions: &[Vec<BrokerId>]) {
        let count = self.topic(id).map(|topic| topic.partitions.len());
        if count == usize::try_from(first).ok() {
            self.topics
                .add_partitions(id, self.new_partitions(partitions));
        }
    }

    fn set_topic_configs(
        &mut self,
        id: TopicId,
        set: &BTreeMap<String, String>,
        removed: &BTreeSet<String>,
    ) {
        let tiered = self.topic(id).filter(|it| it.is_tiered()).cloned();
        if let Some(configs) = self.topics.configs_mut(id) {
            change_configs(configs, set, removed);
        }
        if let Some(topic) = tiered.filter(|_| self.topic(id).is_some_and(|it| !it.is_tiered())) {
            self.end_tiering(&topic);
        }
    }

    pub(super) fn change_leader(&mut self, id: PartitionId, leader: BrokerId, epoch: LeaderEpoch) {
        let fits = |now: &&Partition| {
            now.leader_epoch < epoch && (leader == BrokerId::NONE || now.replicas.contains(&leader))
        };
        let Some(mut next) = self.partition(id).filter(fits).cloned() else {
            return;
        };
        next.leader = leader;
        next.leader_epoch = epoch;
        // A snapshot of an earlier version has no partition epochs, and must result in the same image as its log.
        if self.has_fencing() {
            next.partition_epoch = next.partition_epoch.next();
        }
        self.topics.set_partition(id, next);
    }

    fn change_partitions(&mut self, topic: TopicId, changes: &[PartitionChange]) {
        let Some(known) = self.topic(topic) else {
            return;
        };
        let fitting = Vec::from_iter(changes.iter().filter_map(|change| {
            let next = self.changed(known.partition(change.partition)?, change)?;
            Some((known.partition_id(change.partition), next))
        }));
        // Of two changes of one partition the first one counts, because both are based on the same epoch.
        for (id, next) in fitting.into_iter().rev() {
            self.topics.set_partition(id, next);
        }
    }

    /// The partition after the change. `None` if the change doesn't apply to its current state.
    fn changed(&self, now: &Partition, change: &PartitionChange) -> Option<Partition> {
        if now.partition_epoch != change.seen {
            return None;
        }
        let mut next = now.clone();
        next.partition_epoch = now.partition_epoch.next();
        if let Some(leader) = change.leader {
            next.leader = leader;
            next.leader_epoch = now.leader_epoch.next();
        }
        let set = |list: &mut BrokerList, to: &Option<BrokerList>| {
            if let Some(to) = to {
                list.clone_from(to);
            }
        };
        set(&mut next.isr, &change.isr);
        set(&mut next.eligible_leaders, &change.eligible_leaders);
        set(&mut next.replicas, &change.replicas);
        set(&mut next.adding_replicas, &change.adding_replicas);
        set(&mut next.removing_replicas, &change.removing_replicas);
        next.last_known_leader = change.last_known_leader.unwrap_or(now.last_known_leader);
        next.outage = change.outage.unwrap_or(now.outage);
        next.is_pinned = change.is_pinned.unwrap_or(now.is_pinned);

        let is_sound = next.leader == BrokerId::NONE || next.isr.contains(&next.leader);
        let are_replicas = next.isr.iter().all(|id| next.replicas.contains(id));
        let mut joining = next.isr.iter().filter(|id| !now.isr.contains(id));
        let lets_in_held_back = joining.any(|id| self.is_held_back(*id))
            || change
                .leader
                .is_some_and(|leader| self.is_held_back(leader));
        (is_sound && are_replicas && !lets_in_held_back).then_some(next)
    }

    fn new_partitions(&self, replicas: &[Vec<BrokerId>]) -> Vec<Partition> {
        let new = |replicas: &Vec<BrokerId>| self.new_partition(replicas[..].into());
        replicas.iter().map(new).collect()
    }

    /// All replicas of a new partition are empty, so all that are allowed to be in sync are. The first of them leads.
    /// If there is none, all replicas are eligible leaders.
    fn new_partition(&self, replicas: BrokerList) -> Partition {
        let isr = replicas.filtered(|id| !self.is_held_back(*id));
        Partition {
            leader: isr.first().copied().unwrap_or(BrokerId::NONE),
            leader_epoch: LeaderEpoch(0),
            eligible_leaders: replicas.filtered(|_| isr.is_empty()),
            replicas,
            isr,
            partition_epoch: PartitionEpoch(0),
            last_known_leader: BrokerId::NONE,
            outage: Default::default(),
            is_pinned: false,
            adding_replicas: BrokerList::default(),
            removing_replicas: BrokerList::default(),
        }
    }
}

/// Changes the configs of a broker or group. One without configs has no entry.
fn change_configs_of<Owner: Clone + Ord>(
    all: &mut Arc<BTreeMap<Owner, BTreeMap<String, String>>>,
    owner: &Owner,
    set: &BTreeMap<String, String>,
    removed: &BTreeSet<String>,
) {
    let all = Arc::make_mut(all);
    let configs = all.entry(owner.clone()).or_default();
    change_configs(configs, set, removed);
    if configs.is_empty() {
        all.remove(owner);
    }
}

fn change_configs(
    configs: &mut BTreeMap<String, String>,
    set: &BTreeMap<String, String>,
    removed: &BTreeSet<String>,
) {
    configs.retain(|name, _| !removed.contains(name));
    let set = set
        .iter()
        .map(|(name, value)| (name.clone(), value.clone()));
    configs.extend(set);
}
