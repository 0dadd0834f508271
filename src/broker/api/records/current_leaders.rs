//! The current leaders of partitions, which are sent with errors of former leaders, so that the client doesn't need
//! another request (KIP-951).

use std::collections::BTreeMap;

use crate::{Cluster, Session};
use klamm_engine::metadata::{MetadataImage, Topic};
use klamm_model::{BrokerId, ErrorCode, TopicId};
use klamm_protocol::leader::{LeaderIdAndEpoch, NodeEndpoint};

/// Collects the leaders for a response, and their addresses.
pub struct CurrentLeaders<'a> {
    cluster: &'a Cluster,
    session: &'a Session,
    endpoints: BTreeMap<BrokerId, NodeEndpoint>,
}

impl<'a> CurrentLeaders<'a> {
    pub fn new(cluster: &'a Cluster, session: &'a Session) -> Self {
        CurrentLeaders {
            cluster,
            session,
            endpoints: BTreeMap::new(),
        }
    }

    /// The partition's leader, if the error shows that the client doesn't know it, and there is one.
    pub fn after_error(
        &mut self,
        code: ErrorCode,
        topic: &str,
        topic_id: TopicId,
        partition: i32,
    ) -> Option<LeaderIdAndEpoch> {
        if !matches!(
            code,
            ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
        ) {
            return None;
        }
        let image = self.cluster.image();
        let topic = match topic_id {
            TopicId::NONE => image.topic_by_name(topic),
            id => image.topic(id),
        };
        let (leader, endpoint) = find(&image, topic?, partition, self.session.listener.name)?;
        self.endpoints.insert(leader.leader_id, endpoint);
        Some(leader)
    }

    /// The addresses of the leaders that [`CurrentLeaders::after_error`] has returned.
    pub fn into_endpoints(self) -> Vec<NodeEndpoint> {
        self.endpoints.into_values().collect()
    }
}

fn find(
    image: &MetadataImage,
    topic: &Topic,
    partition: i32,
    listener: &str,
) -> Option<(LeaderIdAndEpoch, NodeEndpoint)> {
    let partition = topic.partition(partition)?;
    let broker = image.broker(partition.leader)?;
    let endpoint = broker.endpoint(listener)?;
    let leader = LeaderIdAndEpoch {
        leader_id: broker.id,
        leader_epoch: partition.leader_epoch,
    };
    let endpoint = NodeEndpoint {
        node_id: broker.id,
        host: endpoint.host.clone(),
        port: endpoint.port.into(),
        rack: broker.rack.clone(),
    };
    Some((leader, endpoint))
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_engine::metadata::{Endpoint, MetadataCommand};
    use klamm_model::{Incarnation, LeaderEpoch, PartitionId};

    #[test]
    fn the_leader_has_the_address_of_the_clients_listener() {
        let mut image = MetadataImage::default();
        let endpoint = |listener: &str, port| Endpoint {
            listener: listener.into(),
            host: "b2".into(),
            port,
        };
        image.replay(&MetadataCommand::RegisterBroker {
            id: BrokerId(2),
            incarnation: Incarnation::random(),
            endpoints: vec![endpoint("native", 7070), endpoint("kafka", 9092)],
            rack: Some("r".into()),
            state: Default::default(),
            metadata_version_max: None,
        });
        let id = TopicId::random();
        image.replay(&MetadataCommand::CreateTopic {
            name: "orders".parse().unwrap(),
            id,
            partitions: vec![vec![BrokerId(1), BrokerId(2)]; 2],
            configs: BTreeMap::new(),
        });
        image.replay(&MetadataCommand::ChangePartitionLeader {
            partition: PartitionId {
                topic_id: id,
                partition: 1,
            },
            leader: BrokerId(2),
            leader_epoch: LeaderEpoch(4),
        });
        let topic = image.topic(id).unwrap();
        let (leader, node) = find(&image, topic, 1, "kafka").unwrap();
        assert_eq!(
            (leader.leader_id, leader.leader_epoch),
            (BrokerId(2), LeaderEpoch(4))
        );
        assert_eq!((node.host.as_str(), node.port), ("b2", 9092));
        assert_eq!(node.rack.as_deref(), Some("r"));
        // A leader that isn't registered, or doesn't have the listener, has no address.
        assert!(find(&image, topic, 0, "kafka").is_none());
        assert!(find(&image, topic, 1, "other").is_none());
        assert!(find(&image, topic, 2, "kafka").is_none());
    }
}
