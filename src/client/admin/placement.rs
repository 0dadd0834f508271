//! The placement and leadership of partitions: reassignments and elections.

use super::{check_cluster, check_partition, millis, Admin, CHANGE_TIMEOUT};
use crate::ClientError;
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::elect_leaders::{ELECTION_PREFERRED, ELECTION_UNCLEAN};
use klamm_protocol::{alter_partition_reassignments, elect_leaders, list_partition_reassignments};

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

impl PartitionOutcome {
    fn new(topic: &str, partition: i32, code: ErrorCode, message: Option<String>) -> Self {
        let result = check_partition(topic, partition, code, message);
        let topic = topic.to_string();
        PartitionOutcome {
            topic,
            partition,
            result,
        }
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
        let topics = response.replica_election_results.into_iter();
        let outcomes = topics.flat_map(|topic| {
            let name = topic.topic;
            topic.partition_result.into_iter().map(move |part| {
                PartitionOutcome::new(
                    &name,
                    part.partition_id,
                    part.error_code,
                    part.error_message,
                )
            })
        });
        Ok(outcomes.collect())
    }

    /// Starts or cancels the reassignment of partitions, each independently of the others.
    pub async fn reassign_partitions(
        &self,
        targets: &[PartitionTarget],
    ) -> Result<Vec<PartitionOutcome>, ClientError> {
        use alter_partition_reassignments::{
            Api, ReassignablePartition, ReassignableTopic, Request,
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
            ..Default::default()
        };
        let response = self.change::<Api>(&request).await?;
        check_cluster(
            "AlterPartitionReassignments",
            response.error_code,
            response.error_message,
        )?;
        let topics = response.responses.into_iter();
        let outcomes = topics.flat_map(|topic| {
            let name = topic.name;
            topic.partitions.into_iter().map(move |part| {
                let index = part.partition_index;
                PartitionOutcome::new(&name, index, part.error_code, part.error_message)
            })
        });
        Ok(outcomes.collect())
    }

    /// All reassignments in progress.
    pub async fn list_reassignments(&self) -> Result<Vec<Reassigning>, ClientError> {
        use list_partition_reassignments::{Api, Request};
        let request = Request::default();
        let call = self.client.call_controller::<Api>(&request, CHANGE_TIMEOUT);
        let response = call.await?;
        check_cluster(
            "ListPartitionReassignments",
            response.error_code,
            response.error_message,
        )?;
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
