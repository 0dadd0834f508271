//! [`Partitions`]: this node's replicas by topic and index. The supervisor publishes them; requests look them up
//! without a lock.

use std::sync::{Arc, Mutex};

use arc_swap::{ArcSwap, Guard};
use foldhash::HashMap;
use foldhash::fast::RandomState;
use imbl::GenericHashMap;
use imbl::shared_ptr::DefaultSharedPtr;
use tokio::sync::watch;

use super::handle::PartitionHandle;
use super::traffic::NodeTraffic;
use crate::status::State;
use klamm_engine::metadata::{MetadataImage, TopicConfig};
use klamm_engine::share::Holds;
use klamm_model::{PartitionId, TopicId, TopicName};

/// This node's replicas of one topic.
pub struct LocalTopic {
    /// As in the metadata.
    pub name: TopicName,
    /// Differs from that of an earlier topic with the same name.
    pub id: TopicId,
    /// With the broker's defaults.
    pub config: Arc<TopicConfig>,
    /// By index. Partitions without a replica here are missing.
    pub partitions: HashMap<i32, PartitionHandle>,
}

type TopicsBy<K> = GenericHashMap<K, Arc<LocalTopic>, RandomState, DefaultSharedPtr>;

/// All replicas of this node, as of one metadata image. A clone shares what doesn't change afterwards.
#[derive(Clone, Default)]
pub struct Directory {
    by_name: TopicsBy<TopicName>,
    /// The same topics.
    by_id: TopicsBy<TopicId>,
}

impl Directory {
    /// `None` if this node has no replica of it.
    pub fn topic(&self, name: &str) -> Option<&LocalTopic> {
        // Don't even hash a name that is too long: a request may repeat it for thousands of partitions.
        if name.len() > TopicName::LEN_MAX {
            return None;
        }
        self.by_name.get(name).map(Arc::as_ref)
    }

    /// This node's replicas of the topic that has this name in the metadata. When a topic was deleted and created again,
    /// those of the former one are here for a moment longer.
    pub fn topic_of(&self, image: &MetadataImage, name: &str) -> Option<&LocalTopic> {
        let local = self.topic(name)?;
        let known = image.topic_by_name(name)?;
        (known.id == local.id).then_some(local)
    }

    /// `None` if this node has no replica of it.
    pub fn by_id(&self, id: &PartitionId) -> Option<&PartitionHandle> {
        self.by_id.get(&id.topic_id)?.partitions.get(&id.partition)
    }

    /// Of all topics, in any order.
    pub fn partitions(&self) -> impl Iterator<Item = &PartitionHandle> {
        self.by_id
            .values()
            .flat_map(|topic| topic.partitions.values())
    }

    /// In any order.
    pub fn topics(&self) -> impl Iterator<Item = (&TopicName, &LocalTopic)> {
        self.by_id.values().map(|topic| (&topic.name, &**topic))
    }

    /// Adds a topic, or replaces the one with its id.
    pub(crate) fn insert(&mut self, topic: LocalTopic) {
        let topic = Arc::new(topic);
        self.by_name.insert(topic.name.clone(), topic.clone());
        self.by_id.insert(topic.id, topic);
    }

    pub(crate) fn remove(&mut self, id: TopicId) {
        let Some(topic) = self.by_id.remove(&id) else {
            return;
        };
        // Another topic may have its name already.
        if self
            .topic(topic.name.as_str())
            .is_some_and(|it| it.id == id)
        {
            self.by_name.remove(&topic.name);
        }
    }
}

/// The latest [`Directory`]. Clones share it.
#[derive(Clone)]
pub struct Partitions {
    directory: Arc<ArcSwap<Directory>>,
    changed: Arc<watch::Sender<()>>,
    /// The version of the metadata that the directory agrees with.
    version: Arc<watch::Sender<u64>>,
    traffic: Arc<NodeTraffic>,
    holds: Arc<Mutex<Holds>>,
}

impl Default for Partitions {
    fn default() -> Self {
        Partitions {
            directory: Arc::default(),
            changed: Arc::new(watch::Sender::new(())),
            version: Arc::default(),
            traffic: Arc::default(),
            holds: Arc::default(),
        }
    }
}

impl Partitions {
    /// To be held for a moment only.
    pub fn current(&self) -> Guard<Arc<Directory>> {
        self.directory.load()
    }

    /// Counts what clients write and read.
    pub fn traffic(&self) -> &NodeTraffic {
        &self.traffic
    }

    /// What share groups keep from retention and compaction.
    pub(crate) fn holds(&self) -> &Arc<Mutex<Holds>> {
        &self.holds
    }

    pub(crate) fn publish(&self, directory: Directory) {
        self.directory.store(Arc::new(directory));
        self.changed.send_replace(());
    }

    /// The directory has been published for this version of the metadata.
    pub(crate) fn reach(&self, version: u64) {
        self.version.send_replace(version);
    }

    /// Waits until the directory has the topics' configs as of this version of the metadata.
    pub async fn reached(&self, version: u64) {
        let mut versions = self.version.subscribe();
        let _ = versions.wait_for(|reached| *reached >= version).await;
    }

    /// A leader has started or gone offline.
    pub(crate) fn notify_state_change(&self) {
        self.changed.send_replace(());
    }

    /// Changes with each new directory, and whenever a leader has started or gone offline.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Waits until each of these replicas is running, asleep or offline.
    pub async fn settled(&self, ids: impl IntoIterator<Item = PartitionId>) {
        let mut changed = self.changed.subscribe();
        for id in ids {
            while !self.current().by_id(&id).is_some_and(is_settled) {
                if changed.changed().await.is_err() {
                    return;
                }
            }
        }
    }
}

/// A replica whose status is running may not be reachable through its handle yet.
fn is_settled(handle: &PartitionHandle) -> bool {
    match handle.status().state() {
        State::Running => handle.role().is_some(),
        state => matches!(state, State::Sleeping | State::Offline),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use klamm_engine::metadata::{BrokerDefaults, MetadataCommand};
    use klamm_model::BrokerId;

    #[test]
    fn the_replicas_of_a_deleted_topic_do_not_serve_the_next_one_with_its_name() {
        let (deleted, next) = (TopicId::random(), TopicId::random());
        let topic = LocalTopic {
            name: "t".parse().unwrap(),
            id: deleted,
            config: Arc::new(TopicConfig::resolve(
                &BTreeMap::new(),
                &BrokerDefaults::default(),
            )),
            partitions: HashMap::default(),
        };
        let mut directory = Directory::default();
        directory.insert(topic);
        for (id, is_served) in [(deleted, true), (next, false)] {
            let mut image = MetadataImage::default();
            image.replay(&MetadataCommand::CreateTopic {
                name: "t".parse().unwrap(),
                id,
                partitions: vec![vec![BrokerId(1)]],
                configs: BTreeMap::new(),
            });
            assert_eq!(directory.topic_of(&image, "t").is_some(), is_served);
        }
    }
}
