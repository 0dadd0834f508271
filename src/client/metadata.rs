//! The client's cached metadata: brokers, topics and partition leaders.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::time::Instant;

use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, TopicId, host_port};
use klamm_protocol::metadata::{MetadataResponseTopic, Response};

/// A broker and its address for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerAddress {
    /// The broker's id.
    pub id: BrokerId,
    /// A host name or an IP address.
    pub host: String,
    /// The TCP port; 0 if the broker reported an invalid one.
    pub port: u16,
    /// The rack or zone, if the broker has one configured.
    pub rack: Option<String>,
}

impl std::fmt::Display for BrokerAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&host_port(&self.host, self.port))
    }
}

/// A topic with its partitions, sorted by index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMetadata {
    /// The topic's name.
    pub name: Arc<str>,
    /// Changes when the topic is deleted and created again.
    pub id: TopicId,
    /// Whether the brokers use it themselves, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// Sorted by index.
    pub partitions: Vec<PartitionMetadata>,
}

/// The state of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The partition's number, from 0.
    pub index: i32,
    /// `None` while the partition has no leader.
    pub leader: Option<BrokerId>,
    /// Increases with each election.
    pub leader_epoch: LeaderEpoch,
    /// All brokers that store the partition, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The replicas that have all committed records.
    pub in_sync: Vec<BrokerId>,
    /// The replicas whose broker or log is unavailable.
    pub offline: Vec<BrokerId>,
    /// Why the partition has no leader, or `None`.
    pub error_code: ErrorCode,
}

impl TopicMetadata {
    /// Converts a topic from a response that has a name and no error.
    pub(super) fn from_wire(name: &str, topic: &MetadataResponseTopic) -> TopicMetadata {
        let mut partitions: Vec<_> = topic
            .partitions
            .iter()
            .map(|partition| PartitionMetadata {
                index: partition.partition_index,
                leader: Some(partition.leader_id).filter(|id| *id != BrokerId::NONE),
                leader_epoch: partition.leader_epoch,
                replicas: partition.replica_nodes.clone(),
                in_sync: partition.isr_nodes.clone(),
                offline: partition.offline_replicas.clone(),
                error_code: partition.error_code,
            })
            .collect();
        partitions.sort_by_key(|partition| partition.index);
        TopicMetadata {
            name: name.into(),
            id: topic.topic_id,
            is_internal: topic.is_internal,
            partitions,
        }
    }

    /// The partition with this index.
    pub fn partition(&self, index: i32) -> Option<&PartitionMetadata> {
        let at = self.position(index).ok()?;
        self.partitions.get(at)
    }

    /// The partition's position in the list, or where it would be inserted.
    fn position(&self, index: i32) -> Result<usize, usize> {
        self.partitions
            .binary_search_by_key(&index, |partition| partition.index)
    }

    /// Keeps the known partitions that are newer than these. A topic never loses partitions: one with fewer is
    /// another topic, with another id.
    fn keep_newer(&mut self, known: &TopicMetadata) {
        if self.id != known.id {
            return;
        }
        for partition in &known.partitions {
            match self.position(partition.index) {
                Ok(at) if self.partitions[at].leader_epoch < partition.leader_epoch => {
                    self.partitions[at] = partition.clone();
                }
                Ok(_) => {}
                Err(at) => self.partitions.insert(at, partition.clone()),
            }
        }
    }
}

/// The contents of the last Metadata responses.
#[derive(Debug, Default)]
pub(super) struct Cache {
    pub brokers: HashMap<BrokerId, BrokerAddress>,
    pub controller: Option<BrokerId>,
    pub topics: HashMap<String, CachedTopic>,
}

/// A topic's metadata with its age.
#[derive(Clone, Debug)]
pub(super) struct CachedTopic {
    pub metadata: Arc<TopicMetadata>,
    pub fetched_at: Instant,
}

impl Cache {
    /// Takes over a response, and keeps the topics that it doesn't contain. The response may be outdated if its
    /// broker is behind or cut off from the others; then newer leaders and the list of brokers stay.
    pub(super) fn update(&mut self, response: &Response) {
        if !self.any_epoch(response, |received, known| received < known) {
            self.update_cluster(response);
        }
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            if topic.error_code.is_ok() {
                let mut metadata = TopicMetadata::from_wire(name, topic);
                if let Some(known) = self.topics.get(name) {
                    metadata.keep_newer(&known.metadata);
                }
                let known = CachedTopic {
                    metadata: Arc::new(metadata),
                    fetched_at: Instant::now(),
                };
                self.topics.insert(name.clone(), known);
            } else {
                self.topics.remove(name);
            }
        }
    }

    /// Takes over a response only if it has a newer leader than the cache. Returns whether it has.
    pub(super) fn correct(&mut self, response: &Response) -> bool {
        let is_newer = self.any_epoch(response, |received, known| received > known);
        if is_newer {
            self.update(response);
        }
        is_newer
    }

    /// Whether this comparison holds between a partition's leader epoch in the response and in the cache, for any
    /// partition.
    fn any_epoch(
        &self,
        response: &Response,
        matches: impl Fn(LeaderEpoch, LeaderEpoch) -> bool,
    ) -> bool {
        response.topics.iter().any(|topic| {
            let known = topic.name.as_ref().and_then(|name| self.topics.get(name));
            let known = known.filter(|known| known.metadata.id == topic.topic_id);
            known.is_some_and(|known| {
                topic.partitions.iter().any(|received| {
                    let known = known.metadata.partition(received.partition_index);
                    known.is_some_and(|known| matches(received.leader_epoch, known.leader_epoch))
                })
            })
        })
    }

    fn update_cluster(&mut self, response: &Response) {
        self.brokers = response
            .brokers
            .iter()
            .map(|broker| {
                let address = BrokerAddress {
                    id: broker.node_id,
                    host: broker.host.clone(),
                    port: u16::try_from(broker.port).unwrap_or(0),
                    rack: broker.rack.clone(),
                };
                (broker.node_id, address)
            })
            .collect();
        self.controller = Some(response.controller_id).filter(|id| *id != BrokerId::NONE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_protocol::metadata::{MetadataResponseBroker, MetadataResponsePartition};

    /// A response with a topic whose partitions have these leader epochs. Each leader's id equals its epoch.
    fn response(id: TopicId, epochs: &[i32]) -> Response {
        let partitions = (0..)
            .zip(epochs)
            .map(|(index, epoch)| MetadataResponsePartition {
                partition_index: index,
                leader_id: BrokerId(*epoch),
                leader_epoch: LeaderEpoch(*epoch),
                ..Default::default()
            });
        let newest = epochs.iter().max().copied().unwrap_or_default();
        Response {
            brokers: vec![MetadataResponseBroker {
                node_id: BrokerId(newest),
                ..Default::default()
            }],
            controller_id: BrokerId(newest),
            topics: vec![MetadataResponseTopic {
                name: Some("t".into()),
                topic_id: id,
                partitions: partitions.collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn leaders(cache: &Cache) -> Vec<i32> {
        let partitions = cache.topics["t"].metadata.partitions.iter();
        partitions.map(|it| it.leader.unwrap().0).collect()
    }

    #[test]
    fn older_metadata_replaces_nothing() {
        let (id, mut cache) = (TopicId::random(), Cache::default());
        cache.update(&response(id, &[5, 7, 5]));
        cache.update(&response(id, &[6, 6]));
        assert_eq!(leaders(&cache), [6, 7, 5]);
        assert_eq!(cache.controller, Some(BrokerId(7)));
        assert!(!cache.correct(&response(id, &[6, 7, 5])), "it is known");
        assert!(cache.correct(&response(id, &[6, 8, 5])));
        assert_eq!(leaders(&cache), [6, 8, 5]);
        assert_eq!(cache.controller, Some(BrokerId(8)));
        cache.update(&response(TopicId::random(), &[1]));
        assert_eq!(leaders(&cache), [1], "another topic of the same name");
    }
}
