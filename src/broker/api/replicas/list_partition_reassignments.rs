//! ListPartitionReassignments: the partitions that are being moved to other brokers (KIP-455).

use crate::{Cluster, SeenPartitions, Session};
use klamm_engine::metadata::reassign::reassigning;
use klamm_engine::metadata::{MetadataImage, Partition};
use klamm_protocol::list_partition_reassignments::{
    ListPartitionReassignmentsTopics, OngoingPartitionReassignment, OngoingTopicReassignment,
    Request, Response,
};

pub async fn answer(cluster: &Cluster, request: Request, _: &Session) -> Response {
    let image = cluster.image();
    let topics = match request.topics {
        Some(topics) => named(&image, &topics),
        None => all(&image),
    };
    Response {
        topics,
        ..Default::default()
    }
}

fn all(image: &MetadataImage) -> Vec<OngoingTopicReassignment> {
    let topics = reassigning(image).map(|(topic, partitions)| OngoingTopicReassignment {
        name: topic.name.to_string(),
        partitions: partitions
            .map(|(number, now)| ongoing(number, now))
            .collect(),
    });
    topics.collect()
}

/// As in Kafka, unknown partitions are omitted, and repeated ones are described once.
fn named(
    image: &MetadataImage,
    requested: &[ListPartitionReassignmentsTopics],
) -> Vec<OngoingTopicReassignment> {
    let mut seen = SeenPartitions::default();
    let mut topics = Vec::new();
    for requested in requested {
        let Some(topic) = image.topic_by_name(&requested.name) else {
            continue;
        };
        let seen = seen.topic(&requested.name);
        let numbers = requested.partition_indexes.iter().copied();
        let partitions = numbers.filter_map(|number| {
            let now = topic.partition(number)?;
            (now.is_reassigning() && seen.insert(number)).then(|| ongoing(number, now))
        });
        let partitions: Vec<_> = partitions.collect();
        if !partitions.is_empty() {
            topics.push(OngoingTopicReassignment {
                name: topic.name.to_string(),
                partitions,
            });
        }
    }
    topics
}

fn ongoing(number: i32, now: &Partition) -> OngoingPartitionReassignment {
    OngoingPartitionReassignment {
        partition_index: number,
        replicas: now.replicas.to_vec(),
        adding_replicas: now.adding_replicas.to_vec(),
        removing_replicas: now.removing_replicas.to_vec(),
    }
}
