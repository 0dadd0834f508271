//! AlterPartitionReassignments: starts and cancels reassignments. The active controller decides on them in groups.

use std::sync::Arc;

use super::partition_name::{PARTITIONS_AT_ONCE_MAX, PartitionName, by_topic, check_count};
use crate::{Cluster, Session, change_valid, with_error};
use klamm_engine::metadata::change::{Change, Intent};
use klamm_engine::metadata::reassign::{Reassignment, ReplicationFactor};
use klamm_model::{BrokerId, ErrorCode, Refusal};
use klamm_protocol::alter_partition_reassignments::{
    ReassignablePartitionResponse, ReassignableTopic, ReassignableTopicResponse, Request, Response,
};

/// The maximum number of replicas that a reassignment may contain.
const REPLICAS_MAX: usize = 100;

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let allow_replication_factor_change = request.allow_replication_factor_change;
    let response = Response {
        allow_replication_factor_change,
        ..Default::default()
    };
    let counts = request.topics.iter().map(|topic| topic.partitions.len());
    if let Err(refusal) = check_count(counts) {
        return Response {
            error_code: refusal.code,
            error_message: refusal.into_message(),
            ..response
        };
    }
    let factor = match allow_replication_factor_change {
        true => ReplicationFactor::MayChange,
        false => ReplicationFactor::Stays,
    };
    let pinning = request.pinning;
    let requested: Vec<RequestedPartition> =
        request.topics.into_iter().flat_map(partitions).collect();
    let mut decided = Vec::with_capacity(requested.len());
    for requested in requested.chunks(PARTITIONS_AT_ONCE_MAX) {
        let reassignments = requested.iter().map(RequestedPartition::check).collect();
        let change = |partitions| Change::ReassignPartitions {
            factor,
            pinning,
            partitions,
        };
        decided.extend(change_valid(cluster, session, Intent::Apply, reassignments, change).await);
    }
    let results = requested
        .into_iter()
        .zip(decided)
        .map(|(requested, decided)| {
            let mut result = with_error!(decided.err(), ReassignablePartitionResponse);
            result.partition_index = requested.name.partition;
            (requested.name, result)
        });
    let topics = by_topic(results).into_iter();
    let topics = topics.map(|(topic, partitions)| ReassignableTopicResponse {
        name: topic.to_string(),
        partitions,
    });
    Response {
        responses: topics.collect(),
        ..response
    }
}

/// A partition with its new replicas. `None` cancels the reassignment.
struct RequestedPartition {
    name: PartitionName,
    replicas: Option<Vec<BrokerId>>,
}

impl RequestedPartition {
    fn check(&self) -> Result<Reassignment, Refusal> {
        if self.replicas.as_ref().map_or(0, Vec::len) > REPLICAS_MAX {
            let message = format!("A partition can have at most {REPLICAS_MAX} replicas.");
            return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
        }
        Ok(Reassignment {
            partition: self.name.parse()?,
            replicas: self.replicas.clone(),
        })
    }
}

fn partitions(topic: ReassignableTopic) -> impl Iterator<Item = RequestedPartition> {
    let name: Arc<str> = topic.name.into();
    topic
        .partitions
        .into_iter()
        .map(move |requested| RequestedPartition {
            name: PartitionName {
                topic: name.clone(),
                partition: requested.partition_index,
            },
            replicas: requested.replicas,
        })
}
