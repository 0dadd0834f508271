//! DescribeTopicPartitions: topics and their partitions in pages (KIP-966).

use std::collections::BTreeSet;

use super::metadata::{describe_page, unknown_name};
use crate::access::authorized_operations;
use crate::{Cluster, Session};
use klamm_engine::metadata::{MetadataImage, Partition};
use klamm_model::{BrokerId, Collect, ErrorCode, Operation, Resource};
use klamm_protocol::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
    Request, Response,
};
use klamm_protocol::metadata::MetadataResponsePartition;

/// The maximum number of partitions in a response: Kafka's `max.request.partition.size.limit`.
const PARTITIONS_MAX: usize = 2000;

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let lost = cluster.lost_brokers(session).await;
    let image = cluster.image();
    let mut left = usize::try_from(request.response_partition_limit)
        .unwrap_or(0)
        .clamp(1, PARTITIONS_MAX);
    let mut response = Response::default();
    for name in names(&image, &request) {
        let resource = Resource::topic(name);
        if request.topics.is_empty() {
            if !session.allows(Operation::Describe, resource) {
                continue;
            }
        } else if let Err(refusal) = session.require(Operation::Describe, resource) {
            response.topics.push(refused(name, refusal.code));
            continue;
        }
        let from = match &request.cursor {
            Some(cursor) if cursor.topic_name == name => cursor.partition_index.max(0) as usize,
            _ => 0,
        };
        if left == 0 {
            response.next_cursor = Some(cursor(name, from));
            break;
        }
        let mut topic = topic(&image, &lost, name, from, left);
        if topic.error_code.is_ok() {
            topic.topic_authorized_operations = authorized_operations::of_topic(session, name);
        }
        left -= topic.partitions.len();
        let next = from + topic.partitions.len();
        let all = image.topic_by_name(name).map_or(0, |t| t.partitions.len());
        response.topics.push(topic);
        if next < all {
            response.next_cursor = Some(cursor(name, next));
            break;
        }
    }
    response
}

/// The requested topics from the cursor on, ordered by name.
fn names<'a>(image: &'a MetadataImage, request: &'a Request) -> BTreeSet<&'a str> {
    let mut names: BTreeSet<&str> = match request.topics.is_empty() {
        true => image
            .topics()
            .map(|topic| topic.name.as_str())
            .collect_set(),
        false => request
            .topics
            .iter()
            .map(|topic| &*topic.name)
            .collect_set(),
    };
    if let Some(cursor) = &request.cursor {
        names.retain(|name| *name >= &*cursor.topic_name);
    }
    names
}

fn cursor(topic_name: &str, partition: usize) -> Cursor {
    Cursor {
        topic_name: topic_name.to_owned(),
        partition_index: partition as i32,
    }
}

fn topic(
    image: &MetadataImage,
    lost: &BTreeSet<BrokerId>,
    name: &str,
    from: usize,
    partitions_max: usize,
) -> DescribeTopicPartitionsResponseTopic {
    let Some(known) = image.topic_by_name(name) else {
        return refused(name, unknown_name(name));
    };
    let described = describe_page(image, lost, known, from..from + partitions_max);
    let partitions = described
        .partitions
        .into_iter()
        .zip(known.partitions.iter().skip(from));
    DescribeTopicPartitionsResponseTopic {
        error_code: described.error_code,
        name: described.name,
        topic_id: described.topic_id,
        is_internal: described.is_internal,
        partitions: partitions
            .map(|(described, known)| partition(described, known))
            .collect(),
        ..Default::default()
    }
}

fn refused(name: &str, error_code: ErrorCode) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic {
        error_code,
        name: Some(name.to_owned()),
        ..Default::default()
    }
}

fn partition(
    described: MetadataResponsePartition,
    known: &Partition,
) -> DescribeTopicPartitionsResponsePartition {
    DescribeTopicPartitionsResponsePartition {
        error_code: described.error_code,
        partition_index: described.partition_index,
        leader_id: described.leader_id,
        leader_epoch: described.leader_epoch,
        replica_nodes: described.replica_nodes,
        isr_nodes: described.isr_nodes,
        eligible_leader_replicas: Some(known.eligible_leaders.to_vec()),
        last_known_elr: Some(last_known_eligible(known)),
        offline_replicas: described.offline_replicas,
    }
}

/// The last leader, if no replica is in sync or eligible: its log is probably the most complete.
fn last_known_eligible(known: &Partition) -> Vec<BrokerId> {
    let has_none = known.isr.is_empty() && known.eligible_leaders.is_empty();
    let last = Some(known.last_known_leader).filter(|id| has_none && *id != BrokerId::NONE);
    last.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::{LeaderEpoch, PartitionEpoch};

    #[test]
    fn eligible_leaders_are_described_and_the_last_leader_only_without_any() {
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
        let described = |isr: &[i32], eligible: &[i32], last: i32| {
            let known = Partition {
                replicas: ids(&[1, 2, 3]).into(),
                leader: BrokerId::NONE,
                leader_epoch: LeaderEpoch(4),
                isr: ids(isr).into(),
                eligible_leaders: ids(eligible).into(),
                partition_epoch: PartitionEpoch(7),
                last_known_leader: BrokerId(last),
                outage: Default::default(),
                is_pinned: false,
                adding_replicas: Default::default(),
                removing_replicas: Default::default(),
            };
            let described = partition(MetadataResponsePartition::default(), &known);
            let eligible = described.eligible_leader_replicas.unwrap();
            (eligible, described.last_known_elr.unwrap())
        };
        assert_eq!(described(&[1], &[2, 3], -1), (ids(&[2, 3]), ids(&[])));
        assert_eq!(described(&[], &[3], 1), (ids(&[3]), ids(&[])));
        assert_eq!(described(&[], &[], 1), (ids(&[]), ids(&[1])));
        assert_eq!(described(&[], &[], -1), (ids(&[]), ids(&[])));
    }
}
