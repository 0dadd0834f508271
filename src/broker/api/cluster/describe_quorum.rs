//! DescribeQuorum: the voters and observers of the metadata, and their progress as known to the leader (KIP-595).

use crate::{Cluster, Session, with_error};
use klamm_actors::controller::{Quorum, QuorumReplica};
use klamm_model::{DirectoryId, ErrorCode, Refusal, Timestamp};
use klamm_protocol::describe_quorum::{
    DescribedPartition, DescribedTopic, Listener, METADATA_TOPIC, Node, ReplicaState, Request,
    Response, TopicData,
};

/// The only partition of the metadata's log.
const METADATA_PARTITION: i32 = 0;
/// The maximum number of partitions for which a response contains an error.
const UNKNOWN_PARTITIONS_MAX: usize = 1_000;

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    if !asks_for_metadata(&request) {
        return no_such_quorum(request);
    }
    match cluster.controller.quorum().await {
        Ok(quorum) => described(cluster, session, &quorum),
        Err(refusal) => with_error!(refusal, Response),
    }
}

fn asks_for_metadata(request: &Request) -> bool {
    match &request.topics[..] {
        [topic] => {
            let mut partitions = topic.partitions.iter();
            topic.topic_name == METADATA_TOPIC
                && topic.partitions.len() == 1
                && partitions.all(|partition| partition.partition_index == METADATA_PARTITION)
        }
        _ => false,
    }
}

/// As in Kafka, all partitions get the error, even that of the metadata.
fn no_such_quorum(request: Request) -> Response {
    let requested = request.topics.iter().map(|topic| topic.partitions.len());
    if requested.sum::<usize>() > UNKNOWN_PARTITIONS_MAX {
        return Response {
            error_code: ErrorCode::InvalidRequest,
            ..Default::default()
        };
    }
    let refused = |topic: TopicData| {
        let partitions = topic.partitions.into_iter();
        let refused = partitions.map(|partition| DescribedPartition {
            partition_index: partition.partition_index,
            error_code: ErrorCode::UnknownTopicOrPartition,
            error_message: Refusal::from(ErrorCode::UnknownTopicOrPartition).into_message(),
            ..Default::default()
        });
        DescribedTopic {
            topic_name: topic.topic_name,
            partitions: refused.collect(),
        }
    };
    Response {
        topics: request.topics.into_iter().map(refused).collect(),
        ..Default::default()
    }
}

fn described(cluster: &Cluster, session: &Session, quorum: &Quorum) -> Response {
    let now = Timestamp::now();
    let all = |known: &[QuorumReplica]| known.iter().map(|known| replica(known, now)).collect();
    let partition = DescribedPartition {
        partition_index: METADATA_PARTITION,
        leader_id: quorum.leader,
        leader_epoch: i32::try_from(quorum.term).unwrap_or(i32::MAX),
        high_watermark: offset(quorum.high_watermark),
        current_voters: all(&quorum.voters),
        observers: all(&quorum.observers),
        ..Default::default()
    };
    Response {
        topics: vec![DescribedTopic {
            topic_name: METADATA_TOPIC.to_owned(),
            partitions: vec![partition],
        }],
        nodes: nodes(cluster, session, quorum),
        ..Default::default()
    }
}

fn replica(known: &QuorumReplica, now: Timestamp) -> ReplicaState {
    let at = |ago: Option<u64>| match ago {
        Some(ago) => Timestamp(now.0 - i64::try_from(ago).unwrap_or(now.0)),
        None => Timestamp(-1),
    };
    ReplicaState {
        replica_id: known.id,
        replica_directory_id: known.directory.unwrap_or(DirectoryId::NONE),
        log_end_offset: known.log_end.map_or(-1, offset),
        last_fetch_timestamp: at(known.heard_ms_ago),
        last_caught_up_timestamp: at(known.caught_up_ms_ago),
    }
}

fn offset(end: u64) -> i64 {
    i64::try_from(end).unwrap_or(i64::MAX)
}

/// The voters' addresses on this listener, since controllers have no listeners of their own.
fn nodes(cluster: &Cluster, session: &Session, quorum: &Quorum) -> Vec<Node> {
    let image = cluster.image();
    let node = |voter: &QuorumReplica| {
        let endpoint = image.broker(voter.id)?.endpoint(session.listener.name)?;
        Some(Node {
            node_id: voter.id,
            listeners: vec![Listener {
                // Kafka's Java client requires uppercase.
                name: endpoint.listener.to_ascii_uppercase(),
                host: endpoint.host.clone(),
                port: endpoint.port,
            }],
        })
    };
    quorum.voters.iter().filter_map(node).collect()
}
