//! Metadata: the brokers, and the leaders of partitions.
//!
//! If the link to a leader has just failed, its partitions are described without a leader. The broker itself is still
//! listed for a moment: librdkafka would drop records that it has received from an unlisted broker, and fetch them
//! again only after a second. Java's clients are the exception: their share consumer ignores a new leader for as long as the old
//! one is listed.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;
use std::sync::Arc;

use super::audit_topic::is_audit_topic;
use super::create_topics::{auto_create, require_create};
use super::private_topics::is_private_topic;
use crate::access::authorized_operations;
use crate::{ApiContext, Session};
use klamm_engine::metadata::internal_topics::is_coordinator_topic;
use klamm_engine::metadata::{MetadataImage, Topic};
use klamm_model::{BrokerId, ErrorCode, Operation, Resource, TopicId};
use klamm_protocol::Encoding;
use klamm_protocol::metadata::{
    MetadataRequestTopic, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    Request, Response,
};

const JAVA_CLIENT: &str = "apache-kafka-java";

pub async fn answer(context: &ApiContext, mut request: Request, session: &Session) -> Response {
    if let Some(requested) = &mut request.topics {
        // Repeated topics are described once, as in Kafka: the response may be thousands of times larger than the name.
        let mut seen = HashSet::new();
        requested.retain(|topic| seen.insert((topic.topic_id, topic.name.clone())));
    }
    let mut refused = HashSet::new();
    if let Some(requested) = &request.topics {
        let names = requested.iter().filter_map(name_of);
        refused.extend(names.clone().filter(|name| {
            session
                .require(Operation::Describe, Resource::topic(name))
                .is_err()
        }));
        if request.allow_auto_topic_creation && context.replicas.settings.auto_create_topics {
            create_missing(context, session, names, &mut refused).await;
        }
    }
    let lost = context.cluster.lost_brokers(session).await;
    let image = context.cluster.image();
    let mut topics: Vec<_> = match &request.topics {
        None => {
            let may_describe =
                |name: &str| session.allows(Operation::Describe, Resource::topic(name));
            // librdkafka matches its patterns against this list, and would subscribe to topics that it may not read.
            let is_kafka = session.listener.encoding == Encoding::Kafka;
            let shown = image.topics().filter(|topic| {
                may_describe(topic.name.as_str()) && !(is_kafka && is_private_topic(topic))
            });
            shown.map(|topic| describe(&image, &lost, topic)).collect()
        }
        Some(requested) => {
            let described = requested.iter().map(|requested| {
                match find(session, &image, &refused, requested) {
                    Ok(topic) => describe(&image, &lost, topic),
                    Err(code) => without_partitions(requested, code),
                }
            });
            described.collect()
        }
    };
    if request.include_topic_authorized_operations {
        for topic in topics.iter_mut().filter(|topic| topic.error_code.is_ok()) {
            let name = topic.name.as_deref().unwrap_or_default();
            topic.topic_authorized_operations = authorized_operations::of_topic(session, name);
        }
    }
    let still_listed = match &*session.client_software() {
        JAVA_CLIENT => BTreeSet::new(),
        _ => lost,
    };
    Response {
        cluster_authorized_operations: authorized_operations::of_cluster(
            session,
            request.include_cluster_authorized_operations,
        ),
        brokers: brokers(&image, &still_listed, session.listener.name),
        cluster_id: context.cluster.id_for(session).to_owned(),
        controller_id: context.cluster.controller.active_broker(),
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

/// As in Kafka, the name is ignored if there is an ID.
fn name_of(requested: &MetadataRequestTopic) -> Option<&str> {
    let name = requested.name.as_deref();
    name.filter(|_| requested.topic_id == TopicId::NONE)
}

/// Creates missing topics: `auto.create.topics.enable`. Those that the caller may not create are added to `refused`.
/// The response describes others that can't be created as unknown.
async fn create_missing<'a>(
    context: &ApiContext,
    session: &Session,
    names: impl Iterator<Item = &'a str>,
    refused: &mut HashSet<&'a str>,
) {
    let image = context.cluster.image();
    let missing =
        names.filter(|name| image.topic_by_name(name).is_none() && !refused.contains(name));
    let (allowed, denied): (Vec<&str>, Vec<&str>) =
        missing.partition(|name| require_create(session, name).is_ok());
    refused.extend(denied);
    if !allowed.is_empty() {
        auto_create(context, session, &allowed).await;
    }
}

/// `refused` are the names for which the caller lacks a right, whether they exist or not.
fn find<'a>(
    session: &Session,
    image: &'a MetadataImage,
    refused: &HashSet<&str>,
    requested: &MetadataRequestTopic,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    match name_of(requested) {
        Some(name) if refused.contains(name) => Err(ErrorCode::TopicAuthorizationFailed),
        Some(name) => image.topic_by_name(name).ok_or_else(|| unknown_name(name)),
        None => {
            let topic = image
                .topic(requested.topic_id)
                .ok_or(ErrorCode::UnknownTopicId)?;
            let resource = Resource::topic(topic.name.as_str());
            let allowed = session.require(Operation::Describe, resource);
            allowed.map(|()| topic).map_err(|refusal| refusal.code)
        }
    }
}

/// Contains only what the request has.
fn without_partitions(
    requested: &MetadataRequestTopic,
    error_code: ErrorCode,
) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code,
        name: name_of(requested).map(str::to_owned),
        topic_id: requested.topic_id,
        ..Default::default()
    }
}

/// The error for a topic that doesn't exist.
pub fn unknown_name(name: &str) -> ErrorCode {
    match name.parse::<klamm_model::TopicName>() {
        Ok(_) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    }
}

/// Describes a topic. `lost` are the brokers that the client can't reach.
pub fn describe(
    image: &MetadataImage,
    lost: &BTreeSet<BrokerId>,
    topic: &Topic,
) -> MetadataResponseTopic {
    describe_page(image, lost, topic, 0..topic.partitions.len())
}

/// Like [`describe`], with only the partitions in `page`.
pub(super) fn describe_page(
    image: &MetadataImage,
    lost: &BTreeSet<BrokerId>,
    topic: &Topic,
    page: Range<usize>,
) -> MetadataResponseTopic {
    let partitions = topic
        .partitions
        .numbered()
        .skip(page.start)
        .take(page.len());
    let partitions = partitions.map(|(index, partition)| {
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
            replica_nodes: partition.replicas.to_vec(),
            isr_nodes: partition.isr.to_vec(),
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
        is_internal: is_coordinator_topic(topic.name.as_str())
            || is_audit_topic(topic)
            || is_private_topic(topic),
        partitions: partitions.collect(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            replicas: [BrokerId(1), BrokerId(2)].into(),
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(4),
            isr: [BrokerId(1), BrokerId(2)].into(),
            eligible_leaders: Default::default(),
            partition_epoch: PartitionEpoch(7),
            last_known_leader: BrokerId::NONE,
            outage: Default::default(),
            is_pinned: false,
            adding_replicas: Default::default(),
            removing_replicas: Default::default(),
        };
        let topic = Topic {
            name: "orders".parse::<TopicName>().unwrap(),
            id: TopicId::NONE,
            partitions: vec![partition(1), partition(2)].into(),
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
