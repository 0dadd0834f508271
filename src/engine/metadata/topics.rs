//! The topics of an image, with their indexes.
//!
//! The maps are persistent: a change copies only the path to its entry, and the new image shares the rest with the old
//! one. So two images can also be compared in a time that depends on their differences, and not on their size.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::ordmap::{DiffItem, OrdMap};
use serde::{Deserialize, Serialize};

use super::{Partition, PartitionList};
use klamm_model::{BrokerId, PartitionId, TopicId, TopicName};

/// One topic. Its partitions are numbered from 0 without gaps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// Distinguishes the topic from earlier and later ones of the same name (KIP-516).
    pub id: TopicId,
    /// Unique among the existing topics.
    pub name: TopicName,
    /// Indexed by partition number.
    pub partitions: PartitionList,
    /// Only the configs that are set for this topic. See [`super::TopicConfig`] for the effective ones.
    pub configs: BTreeMap<String, String>,
}

impl Topic {
    /// The partition with this number. `None` if there is none.
    pub fn partition(&self, number: i32) -> Option<&Partition> {
        self.partitions.get(number)
    }

    /// The id of the partition with this number.
    pub fn partition_id(&self, partition: i32) -> PartitionId {
        PartitionId {
            topic_id: self.id,
            partition,
        }
    }

    /// The ids of all its partitions.
    pub fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + '_ {
        let numbered = self.partitions.numbered();
        numbered.map(|(number, _)| self.partition_id(number))
    }

    /// The number of replicas of the first partition, once its reassignment is complete. New partitions get as many
    /// replicas.
    pub fn replication_factor(&self) -> usize {
        let first = self.partition(0);
        first.map_or(0, |partition| partition.target_replicas().len())
    }
}

/// The range that contains the ids of all partitions of a topic.
pub(crate) fn partition_ids_of(topic_id: TopicId) -> RangeInclusive<PartitionId> {
    let id = |partition| PartitionId {
        topic_id,
        partition,
    };
    id(0)..=id(i32::MAX)
}

/// How a topic differs between two images.
#[derive(Clone, Copy, Debug)]
pub struct TopicDelta<'a> {
    /// The topic's id.
    pub id: TopicId,
    /// `None` if the topic was created since.
    pub before: Option<&'a Arc<Topic>>,
    /// `None` if the topic was deleted since.
    pub after: Option<&'a Arc<Topic>>,
}

impl<'a> TopicDelta<'a> {
    /// The partitions that are new or have changed, in their later state.
    pub fn changed_partitions(self) -> impl Iterator<Item = (i32, &'a Partition)> {
        static NONE: PartitionList = PartitionList::EMPTY;
        let of = |topic: Option<&'a Arc<Topic>>| topic.map_or(&NONE, |it| &it.partitions);
        of(self.after).changed_since(of(self.before))
    }
}

/// How many replicas are assigned to a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// Of all partitions.
    pub replicas: usize,
    /// Those that are their partition's first replica, and so its preferred leader.
    pub preferred: usize,
}

/// All topics. The other fields are derived from `by_id`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Topics {
    by_id: OrdMap<TopicId, Arc<Topic>>,
    ids_by_name: OrdMap<TopicName, TopicId>,
    /// The names that contain a '.', by their form in metrics.
    dotted_names: OrdMap<String, TopicName>,
    partition_count: usize,
    /// Only brokers that have replicas.
    replica_counts: OrdMap<BrokerId, ReplicaCounts>,
}

impl Topics {
    pub fn get(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    pub fn named(&self, name: &str) -> Option<&Arc<Topic>> {
        self.get(*self.ids_by_name.get(name)?)
    }

    /// The topic whose name is the same if '.' and '_' aren't distinguished.
    pub fn colliding_with(&self, name: &str) -> Option<&TopicName> {
        let name = name_in_metrics(name);
        let undotted = || self.named(&name).map(|topic| &topic.name);
        self.dotted_names.get(&name).or_else(undotted)
    }

    pub fn in_order_of_ids(&self) -> impl ExactSizeIterator<Item = &Arc<Topic>> {
        self.by_id.values()
    }

    pub fn in_order_of_names(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.ids_by_name.values().filter_map(|id| self.get(*id))
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    pub fn replica_counts(&self) -> &OrdMap<BrokerId, ReplicaCounts> {
        &self.replica_counts
    }

    pub fn has_same_names(&self, other: &Topics) -> bool {
        self.ids_by_name.ptr_eq(&other.ids_by_name)
    }

    pub fn changed_since<'a>(
        &'a self,
        earlier: &'a Topics,
    ) -> impl Iterator<Item = TopicDelta<'a>> {
        earlier.by_id.diff(&self.by_id).map(|difference| {
            let (&id, before, after) = match difference {
                DiffItem::Add(id, topic) => (id, None, Some(topic)),
                DiffItem::Update { old, new } => (new.0, Some(old.1), Some(new.1)),
                DiffItem::Remove(id, topic) => (id, Some(topic), None),
            };
            TopicDelta { id, before, after }
        })
    }

    /// Does nothing if the topic's id or name is taken.
    pub fn insert(&mut self, topic: Arc<Topic>) {
        if self.by_id.contains_key(&topic.id) || self.ids_by_name.contains_key(&topic.name) {
            return;
        }
        topic.partitions.iter().for_each(|it| self.count(it, 1));
        let name = &topic.name;
        if name.as_str().contains('.') {
            (self.dotted_names).insert(name_in_metrics(name.as_str()), name.clone());
        }
        self.ids_by_name.insert(name.clone(), topic.id);
        self.by_id.insert(topic.id, topic);
    }

    pub fn remove(&mut self, id: TopicId) -> Option<Arc<Topic>> {
        let topic = self.by_id.remove(&id)?;
        topic.partitions.iter().for_each(|it| self.count(it, -1));
        self.ids_by_name.remove(&topic.name);
        (self.dotted_names).remove(&name_in_metrics(topic.name.as_str()));
        Some(topic)
    }

    pub fn configs_mut(&mut self, id: TopicId) -> Option<&mut BTreeMap<String, String>> {
        self.get_mut(id).map(|topic| &mut topic.configs)
    }

    pub fn add_partitions(&mut self, id: TopicId, partitions: Vec<Partition>) {
        let Some(topic) = self.get_mut(id) else {
            return;
        };
        topic.partitions.extend(partitions.iter().cloned());
        partitions.iter().for_each(|it| self.count(it, 1));
    }

    /// Replaces an existing partition.
    pub fn set_partition(&mut self, id: PartitionId, next: Partition) {
        let topic = self.get_mut(id.topic_id);
        let Some(partition) = topic.and_then(|it| it.partitions.get_mut(id.partition)) else {
            return;
        };
        let before = std::mem::replace(partition, next.clone());
        if before.replicas != next.replicas {
            self.count(&before, -1);
            self.count(&next, 1);
        }
    }

    fn get_mut(&mut self, id: TopicId) -> Option<&mut Topic> {
        self.by_id.get_mut(&id).map(Arc::make_mut)
    }

    /// Adds a partition to the counts with 1, or subtracts it with -1.
    fn count(&mut self, partition: &Partition, sign: isize) {
        let add = |count: &mut usize| *count = count.saturating_add_signed(sign);
        add(&mut self.partition_count);
        for (position, broker) in partition.replicas.iter().enumerate() {
            let counts = self.replica_counts.entry(*broker).or_default();
            add(&mut counts.replicas);
            if position == 0 {
                add(&mut counts.preferred);
            }
            if counts.replicas == 0 {
                self.replica_counts.remove(broker);
            }
        }
    }
}

impl FromIterator<Arc<Topic>> for Topics {
    fn from_iter<I: IntoIterator<Item = Arc<Topic>>>(all: I) -> Topics {
        let mut topics = Topics::default();
        all.into_iter().for_each(|topic| topics.insert(topic));
        topics
    }
}

fn name_in_metrics(name: &str) -> String {
    name.replace('.', "_")
}
