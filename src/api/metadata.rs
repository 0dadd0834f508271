//! Metadata: the brokers, and the leaders of partitions.
//!
//! If the link to a leader has just failed, its partitions are described without a leader. The broker itself is still
//! listed for a moment: librdkafka would drop records that it has received from an unlisted broker, and fetch them
//! again only after a second.

use std::collections::{BTreeSet, HashSet};

use super::authorized_operations::{CLUSTER_OPERATIONS, TOPIC_OPERATIONS};
use super::create_topics::auto_create;
use super::{ApiContext, Session};
use klamm_actors::group_coordinator::is_internal_topic;
use klamm_engine::metadata::{MetadataImage, Topic};
use klamm_model::{BrokerId, ErrorCode, TopicId};
use klamm_protocol::metadata::{
    MetadataRequestTopic, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    Request, Response,
};

pub async fn answer(context: &ApiContext, mut request: Request, session: &Session) -> Response {
    if let Some(requested) = &mut request.topics {
        // Repeated topics are described once, as in Kafka: the response may be thousands of times larger than the name.
        let mut seen = HashSet::new();
        requested.retain(|topic| seen.insert((topic.topic_id, topic.name.clone())));
    }
    if let Some(requested) = &request.topics {
        if request.allow_auto_topic_creation && context.settings.auto_create_topics {
            create_missing(context, requested).await;
        }
    }
    let lost = context.lost_brokers().await;
    let image = context.image();
    let mut topics: Vec<_> = match &request.topics {
        None => image
            .topics()
            .map(|topic| describe(&image, &lost, topic))
            .collect(),
        Some(requested) => {
            let found = requested.iter().map(|topic| find(&image, &lost, topic));
            found.collect()
        }
    };
    if request.include_topic_authorized_operations {
        let found = topics.iter_mut().filter(|topic| topic.error_code.is_ok());
        found.for_each(|topic| topic.topic_authorized_operations = TOPIC_OPERATIONS);
    }
    Response {
        cluster_authorized_operations: match request.include_cluster_authorized_operations {
            true => CLUSTER_OPERATIONS,
            false => i32::MIN,
        },
        brokers: brokers(&image, &lost, session.listener.name),
        cluster_id: context.cluster_id.0.clone(),
        controller_id: context.controller.active_broker(),
        topics,
        ..Default::default()
    }
}

/// The active brokers, and those that have just failed.
fn brokers(
    image: &MetadataImage,
    lost: &BTreeSet<BrokerId>,
    listener: &str,
) -> Vec<MetadataResponseBroker> {
    let brokers = image.brokers();
    let brokers = brokers.filter(|broker| !broker.is_fenced() || lost.contains(&broker.id));
    let brokers = brokers.filter_map(|broker| {
        let endpoint = broker.endpoint(listener)?;
        Some(MetadataResponseBroker {
            node_id: broker.id,
            host: endpoint.host.clone(),
            port: endpoint.port.into(),
            rack: broker.rack.clone(),
        })
    });
    brokers.collect()
}

/// Creates missing topics: `auto.create.topics.enable`. The response describes those that can't be created as unknown.
async fn create_missing(context: &ApiContext, requested: &[MetadataRequestTopic]) {
    let image = context.image();
    let by_name = requested
        .iter()
        .filter(|topic| topic.topic_id == TopicId::NONE);
    let names = by_name.filter_map(|topic| topic.name.as_deref());
    let missing = names.filter(|name| image.topic_by_name(name).is_none());
    let missing: Vec<&str> = missing.collect();
    if !missing.is_empty() {
        auto_create(context, &missing).await;
    }
}

fn find(
    image: &MetadataImage,
    lost: &BTreeSet<BrokerId>,
    requested: &MetadataRequestTopic,
) -> MetadataResponseTopic {
    // As in Kafka, the name is ignored if there is an ID.
    let name = requested.name.as_deref();
    let name = name.filter(|_| requested.topic_id == TopicId::NONE);
    let (found, code) = match name {
        Some(name) => (image.topic_by_name(name), unknown_name(name)),
        None => (image.topic(requested.topic_id), ErrorCode::UnknownTopicId),
    };
    match found {
        Some(topic) => describe(image, lost, topic),
        None => MetadataResponseTopic {
            error_code: code,
            name: name.map(str::to_owned),
            topic_id: requested.topic_id,
            is_internal: false,
            partitions: Vec::new(),
            ..Default::default()
        },
    }
}

/// The error for a topic that doesn't exist.
pub fn unknown_name(name: &str) -> ErrorCode {
    match name.parse::<klamm_model::TopicName>() {
        Ok(_) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    }
}

/// Describes a topic. `lost` are the brokers to which the link has just failed.
pub fn describe(
    image: &MetadataImage,
    lost: &BTreeSet<BrokerId>,
    topic: &Topic,
) -> MetadataResponseTopic {
    let partitions = topic.partitions.iter().zip(0..).map(|(partition, index)| {
        let is_offline = |broker: &BrokerId| {
            lost.contains(broker) || image.broker(*broker).is_none_or(|b| b.is_fenced())
        };
        let leader = match lost.contains(&partition.leader) {
            true => BrokerId::NONE,
            false => partition.leader,
        };
        MetadataResponsePartition {
            error_code: match leader {
                BrokerId::NONE => ErrorCode::LeaderNotAvailable,
                _ => ErrorCode::None,
            },
            partition_index: index,
            leader_id: leader,
            leader_epoch: partition.leader_epoch,
            replica_nodes: partition.replicas.clone(),
            isr_nodes: partition.isr.clone(),
            offline_replicas: partition
                .replicas
                .iter()
                .copied()
                .filter(is_offline)
                .collect(),
        }
    });
    MetadataResponseTopic {
        error_code: ErrorCode::None,
        name: Some(topic.name.to_string()),
        topic_id: TopicId(topic.id.0),
        is_internal: is_internal_topic(topic.name.as_str()),
        partitions: partitions.collect(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    use klamm_engine::metadata::{BrokerState, Endpoint, MetadataCommand, Partition};
    use klamm_model::{Incarnation, LeaderEpoch, PartitionEpoch, TopicName};

    #[test]
    fn a_lost_broker_is_listed_for_a_moment_more() {
        let mut image = MetadataImage::default();
        for (id, state) in [(1, BrokerState::Unfenced), (2, BrokerState::Fenced)] {
            image.replay(&MetadataCommand::RegisterBroker {
                id: BrokerId(id),
                incarnation: Incarnation::random(),
                endpoints: vec![Endpoint {
                    listener: "kafka".into(),
                    host: "127.0.0.1".into(),
                    port: 9092,
                }],
                rack: None,
                state,
                metadata_version_max: None,
            });
        }
        let described = |lost: &[i32]| -> Vec<i32> {
            let lost = lost.iter().copied().map(BrokerId).collect();
            let described = brokers(&image, &lost, "kafka");
            described.iter().map(|broker| broker.node_id.0).collect()
        };
        assert_eq!(described(&[]), [1]);
        assert_eq!(described(&[2]), [1, 2]);
    }

    #[test]
    fn a_leader_that_was_just_lost_is_described_as_none() {
        let partition = |leader: i32| Partition {
            replicas: vec![BrokerId(1), BrokerId(2)],
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(4),
            isr: vec![BrokerId(1), BrokerId(2)],
            eligible_leaders: Vec::new(),
            partition_epoch: PartitionEpoch(7),
            last_known_leader: BrokerId::NONE,
            adding_replicas: Vec::new(),
            removing_replicas: Vec::new(),
        };
        let topic = Topic {
            name: "orders".parse::<TopicName>().unwrap(),
            id: TopicId::NONE,
            partitions: vec![Arc::new(partition(1)), Arc::new(partition(2))],
            configs: Default::default(),
        };
        let described = |lost: &[i32]| -> Vec<(i32, ErrorCode)> {
            let lost = lost.iter().copied().map(BrokerId).collect();
            let described = describe(&MetadataImage::default(), &lost, &topic);
            let partitions = described.partitions.iter();
            partitions.map(|p| (p.leader_id.0, p.error_code)).collect()
        };
        let none = (-1, ErrorCode::LeaderNotAvailable);
        assert_eq!(described(&[]), [(1, ErrorCode::None), (2, ErrorCode::None)]);
        assert_eq!(described(&[1]), [none, (2, ErrorCode::None)]);
        assert_eq!(described(&[1, 2]), [none, none]);
    }
}
