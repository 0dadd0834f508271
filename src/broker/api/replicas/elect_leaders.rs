//! ElectLeaders (KIP-460). The active controller decides on the elections in groups.

use std::sync::Arc;

use super::partition_name::{
    PARTITIONS_AT_ONCE_MAX, PARTITIONS_MAX, PartitionName, by_topic, check_count,
};
use crate::{Cluster, Session, change_valid, invalid, with_error};
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_engine::metadata::elect_leaders::{ElectionType, needing_election};
use klamm_model::{ErrorCode, Refusal};
use klamm_protocol::elect_leaders::{
    ELECTION_PREFERRED, ELECTION_UNCLEAN, PartitionResult, ReplicaElectionResult, Request,
    Response, TopicPartitions,
};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let requested = request.topic_partitions.iter().flatten();
    if let Err(refusal) = check_count(requested.map(|topic| topic.partitions.len())) {
        return refuse(refusal, Vec::new());
    }
    let election = match request.election_type {
        ELECTION_PREFERRED => ElectionType::Preferred,
        ELECTION_UNCLEAN => ElectionType::Unclean,
        other => {
            let refusal = invalid(format!("Unknown election type {other}."));
            return refuse(refusal, names(request.topic_partitions.unwrap_or_default()));
        }
    };
    let elected = match request.topic_partitions {
        Some(named) => elect(cluster, session, election, names(named)).await,
        None => elect_all(cluster, session, election).await,
    };
    Response {
        replica_election_results: results(elected),
        ..Default::default()
    }
}

fn names(topics: Vec<TopicPartitions>) -> Vec<PartitionName> {
    let of_topic = |named: TopicPartitions| {
        let topic: Arc<str> = named.topic.into();
        let partitions = named.partitions.into_iter();
        partitions.map(move |partition| PartitionName {
            topic: topic.clone(),
            partition,
        })
    };
    topics.into_iter().flat_map(of_topic).collect()
}

/// Elects leaders for all partitions that need it, up to the limit of a request. As in Kafka, the response omits
/// partitions that got a leader in the meantime.
async fn elect_all(
    cluster: &Cluster,
    session: &Session,
    election: ElectionType,
) -> Vec<(PartitionName, Decided)> {
    let image = cluster.image();
    let needing = needing_election(&image, election).take(PARTITIONS_MAX);
    let needing = needing.map(|needing| PartitionName {
        topic: needing.topic.into(),
        partition: needing.partition,
    });
    let mut elected = elect(cluster, session, election, needing.collect()).await;
    elected.retain(|(_, decided)| {
        let refusal = decided.as_ref().err();
        refusal.is_none_or(|refusal| refusal.code != ErrorCode::ElectionNotNeeded)
    });
    elected
}

async fn elect(
    cluster: &Cluster,
    session: &Session,
    election: ElectionType,
    names: Vec<PartitionName>,
) -> Vec<(PartitionName, Decided)> {
    let mut decided = Vec::with_capacity(names.len());
    for names in names.chunks(PARTITIONS_AT_ONCE_MAX) {
        let partitions = names.iter().map(PartitionName::parse).collect();
        let change = |partitions| Change::ElectLeaders {
            election,
            partitions,
        };
        decided.extend(change_valid(cluster, session, Intent::Apply, partitions, change).await);
    }
    names.into_iter().zip(decided).collect()
}

fn results(elected: Vec<(PartitionName, Decided)>) -> Vec<ReplicaElectionResult> {
    let results = elected.into_iter().map(|(name, decided)| {
        let result = with_error!(decided.err(), PartitionResult, partition_id: name.partition);
        (name, result)
    });
    let topics = by_topic(results).into_iter();
    let topics = topics.map(|(topic, partition_result)| ReplicaElectionResult {
        topic: topic.to_string(),
        partition_result,
    });
    topics.collect()
}

/// The response for a caller that may not elect leaders.
pub fn refuse_all(request: Request, refusal: Refusal) -> Response {
    let named = request.topic_partitions.unwrap_or_default();
    match check_count(named.iter().map(|topic| topic.partitions.len())) {
        Ok(()) => refuse(refusal, names(named)),
        Err(_) => refuse(refusal, Vec::new()),
    }
}

fn refuse(refusal: Refusal, names: Vec<PartitionName>) -> Response {
    let refused = names.into_iter();
    let refused = refused.map(|name| (name, Err(refusal.clone())));
    let replica_election_results = results(refused.collect());
    Response {
        error_code: refusal.code,
        replica_election_results,
        ..Default::default()
    }
}
