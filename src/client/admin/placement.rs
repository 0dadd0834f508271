//! The placement and leadership of partitions: reassignments and elections.

use super::{Admin, CHANGE_TIMEOUT, check_cluster, check_partition, millis};
use crate::ClientError;
use klamm_model::{BrokerId, ErrorCode, Pinning};
use klamm_protocol::elect_leaders::{ELECTION_PREFERRED, ELECTION_UNCLEAN};
use klamm_protocol::{
    alter_partition_reassignments, choose_leader, elect_leaders, list_partition_reassignments,
};

/// The kind of a leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// Elects the first replica, if it is in sync.
    Preferred,
    /// Elects a replica that isn't in sync, where no other one can lead. Committed records that it lacks are lost.
    Unclean,
}

/// A partition with its new replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionTarget {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The preferred leader first. `None` cancels a reassignment in progress.
    pub replicas: Option<Vec<BrokerId>>,
}

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassigning {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// All replicas, old and new: the future ones first, then those to be removed.
    pub replicas: Vec<BrokerId>,
    /// The replicas to be added.
    pub adding: Vec<BrokerId>,
    /// The replicas to be removed.
    pub removing: Vec<BrokerId>,
}

/// The result of an operation for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionOutcome {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// Whether the operation succeeded.
    pub result: Result<(), ClientError>,
}

fn outcome(topic: &str, partition: i32, code: ErrorCode, why: Option<String>) -> PartitionOutcome {
    PartitionOutcome {
        topic: topic.to_string(),
        partition,
        result: check_partition(topic, partition, code, why),
    }
}

/// Groups values by topic, in the order in which the topics first appear.
fn by_topic<T>(parts: impl IntoIterator<Item = (String, T)>) -> Vec<(String, Vec<T>)> {
    let mut topics: Vec<(String, Vec<T>)> = Vec::new();
    for (topic, part) in parts {
        match topics.iter_mut().find(|(known, _)| *known == topic) {
            Some((_, parts)) => parts.push(part),
            None => topics.push((topic, vec![part])),
        }
    }
    topics
}

impl Admin {
    /// Elects leaders for these partitions, or for all that need an election if `partitions` is `None`. A named
    /// partition that needs none has the error ELECTION_NOT_NEEDED; otherwise those are left out.
    pub async fn elect_leaders(
        &self,
        election: Election,
        partitions: Option<&[(String, i32)]>,
    ) -> Result<Vec<PartitionOutcome>, ClientError> {
        let topics = partitions.map(|partitions| {
            let topics = by_topic(partitions.iter().cloned()).into_iter();
            let topics = topics
                .map(|(topic, partitions)| elect_leaders::TopicPartitions { topic, partitions });
            topics.collect()
        });
        let request = elect_leaders::Request {
            election_type: match election {
                Election::Preferred => ELECTION_PREFERRED,
                Election::Unclean => ELECTION_UNCLEAN,
            },
            topic_partitions: topics,
            timeout_ms: millis(CHANGE_TIMEOUT),
        };
        let response = self.change::<elect_leaders::Api>(&request).await?;
        check_cluster("ElectLeaders", response.error_code, None)?;
        let mut outcomes = Vec::new();
        for topic in response.replica_election_results {
            for it in topic.partition_result {
                let (code, message) = (it.error_code, it.error_message);
                outcomes.push(outcome(&topic.topic, it.partition_id, code, message));
            }
        }
        Ok(outcomes)
    }

    /// Tells what the election of each replica of a partition without a leader would drop. With a `leader`, it also elects that
    /// replica, even if committed records are lost.
    pub async fn choose_leader(
        &self,
        topic: &str,
        partition: i32,
        leader: Option<BrokerId>,
    ) -> Result<choose_leader::Response, ClientError> {
        let request = choose_leader::Request {
            topic: topic.to_owned(),
            partition,
            leader_id: leader.unwrap_or(BrokerId::NONE),
        };
        let mut response = self.change::<choose_leader::Api>(&request).await?;
        let (code, message) = (response.error_code, response.error_message.take());
        outcome(topic, partition, code, message).result?;
        Ok(response)
    }

    /// Starts or cancels the reassignment of partitions, each independently of the others.
    pub async fn reassign_partitions(
        &self,
        targets: &[PartitionTarget],
    ) -> Result<Vec<PartitionOutcome>, ClientError> {
        self.reassign_partitions_with(targets, Pinning::Keep).await
    }

    /// Like [`Admin::reassign_partitions`], and also pins the partitions or releases them. A controller of a release before 0.5.0
    /// knows no pins, and only moves the partitions.
    pub async fn reassign_partitions_with(
        &self,
        targets: &[PartitionTarget],
        pinning: Pinning,
    ) -> Result<Vec<PartitionOutcome>, ClientError> {
        use alter_partition_reassignments::{
            Api, ReassignablePartition, ReassignableTopic, Request, VERSION_OF_PINNING,
        };
        let connection = self.client.controller_or_any().await?;
        let pinning = match (connection.require::<Api>(VERSION_OF_PINNING), pinning) {
            (Ok(()), _) => pinning,
            (Err(unsupported), Pinning::Release) => return Err(unsupported),
            (Err(_), _) => Pinning::Keep,
        };
        let parts = targets.iter().map(|target| {
            let part = ReassignablePartition {
                partition_index: target.partition,
                replicas: target.replicas.clone(),
            };
            (target.topic.clone(), part)
        });
        let topics = by_topic(parts).into_iter();
        let request = Request {
            timeout_ms: millis(CHANGE_TIMEOUT),
            topics: topics
                .map(|(name, partitions)| ReassignableTopic { name, partitions })
                .collect(),
            pinning,
            ..Default::default()
        };
        let response = connection.call::<Api>(&request, CHANGE_TIMEOUT).await?;
        let (code, message) = (response.error_code, response.error_message);
        check_cluster("AlterPartitionReassignments", code, message)?;
        let mut outcomes = Vec::new();
        for topic in response.responses {
            for it in topic.partitions {
                let (code, message) = (it.error_code, it.error_message);
                outcomes.push(outcome(&topic.name, it.partition_index, code, message));
            }
        }
        Ok(outcomes)
    }

    /// All reassignments in progress.
    pub async fn list_reassignments(&self) -> Result<Vec<Reassigning>, ClientError> {
        use list_partition_reassignments::{Api, Request};
        let response = self.change::<Api>(&Request::default()).await?;
        let (code, message) = (response.error_code, response.error_message);
        check_cluster("ListPartitionReassignments", code, message)?;
        let topics = response.topics.into_iter();
        let reassigning = topics.flat_map(|topic| {
            let name = topic.name;
            topic.partitions.into_iter().map(move |part| Reassigning {
                topic: name.clone(),
                partition: part.partition_index,
                replicas: part.replicas,
                adding: part.adding_replicas,
                removing: part.removing_replicas,
            })
        });
        Ok(reassigning.collect())
    }
}
