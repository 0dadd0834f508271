//! Topics: their creation, partitions, records and deletion.

use tokio::time::{Instant, sleep};

use super::{Admin, CHANGE_TIMEOUT, check_partition, check_topic, millis, only_result};
use crate::connection::{Purpose, pause_in};
use crate::{ClientError, TopicMetadata};
use klamm_model::{BrokerId, ErrorCode, Offset, TopicId};
use klamm_protocol::{Api, create_partitions, create_topics, delete_records, delete_topics};

/// Few enough to be created within a request's usual timeout.
const TOPICS_PER_REQUEST: usize = 50;

/// A topic to be created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// At most 249 characters of `a-z`, `A-Z`, `0-9`, `.`, `_` and `-`.
    pub name: String,
    /// `None`: the broker's default.
    pub partitions: Option<i32>,
    /// `None`: the broker's default.
    pub replication_factor: Option<i16>,
    /// Names and values of the topic's own settings, such as `retention.ms`.
    pub configs: Vec<(String, String)>,
    /// The replicas of each partition, the preferred leader first. If it is empty, the cluster places them;
    /// otherwise `partitions` and `replication_factor` must be `None`.
    pub assignments: Vec<Vec<BrokerId>>,
}

impl NewTopic {
    fn to_wire(&self) -> create_topics::CreatableTopic {
        let configs = self.configs.iter();
        let configs = configs.map(|(name, value)| create_topics::CreatableTopicConfig {
            name: name.clone(),
            value: Some(value.clone()),
        });
        let assignments = (0..).zip(&self.assignments);
        let assignments = assignments.map(|(partition_index, replicas)| {
            create_topics::CreatableReplicaAssignment {
                partition_index,
                broker_ids: replicas.clone(),
            }
        });
        create_topics::CreatableTopic {
            name: self.name.clone(),
            num_partitions: self.partitions.unwrap_or(-1),
            replication_factor: self.replication_factor.unwrap_or(-1),
            assignments: assignments.collect(),
            configs: configs.collect(),
        }
    }
}

pub(super) fn creation(topics: &[&NewTopic]) -> create_topics::Request {
    create_topics::Request {
        topics: topics.iter().map(|topic| topic.to_wire()).collect(),
        timeout_ms: millis(CHANGE_TIMEOUT),
        validate_only: false,
    }
}

pub(super) fn growth(topic: &str, count: i32) -> create_partitions::Request {
    create_partitions::Request {
        topics: vec![create_partitions::CreatePartitionsTopic {
            name: topic.to_string(),
            count,
            assignments: None,
        }],
        timeout_ms: millis(CHANGE_TIMEOUT),
        validate_only: false,
    }
}

impl Admin {
    /// Creates a topic.
    pub async fn create_topic(&self, topic: &NewTopic) -> Result<(), ClientError> {
        let request = creation(&[topic]);
        let response = self.call_within_quota::<create_topics::Api>(&request, |response| {
            response.topics.first().map(|result| result.error_code)
        });
        let result = only_result(response.await?.topics, "CreateTopics")?;
        check_topic(&topic.name, result.error_code, result.error_message)
    }

    /// Creates many topics faster than [`Admin::create_topic`], since each request waits for the disks of the metadata
    /// quorum. If it fails, some of the topics may have been created.
    pub async fn create_topics(&self, topics: &[&NewTopic]) -> Result<(), ClientError> {
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let response = self.change::<create_topics::Api>(&creation(topics)).await?;
            let is_created = |name: &str| {
                (response.topics.iter())
                    .any(|result| result.name == name && result.error_code == ErrorCode::None)
            };
            // Alone, a topic waits for its quota or fails with the reason.
            for topic in topics.iter().filter(|topic| !is_created(&topic.name)) {
                self.create_topic(topic).await?;
            }
        }
        Ok(())
    }

    /// Deletes a topic and all its records. For an internal topic it fails, and the error says what would be lost.
    pub async fn delete_topic(&self, name: &str) -> Result<(), ClientError> {
        self.delete(name, TopicId::NONE).await
    }

    /// Deletes an internal topic, such as `_schemas`, with all the state that the brokers keep in it. `id` is the one from
    /// [`Admin::describe_topic`], and confirms that exactly this topic is meant.
    pub async fn delete_internal_topic(&self, name: &str, id: TopicId) -> Result<(), ClientError> {
        self.delete(name, id).await
    }

    async fn delete(&self, name: &str, topic_id: TopicId) -> Result<(), ClientError> {
        let request = delete_topics::Request {
            topics: vec![delete_topics::DeleteTopicState {
                name: Some(name.to_string()),
                topic_id,
            }],
            timeout_ms: millis(CHANGE_TIMEOUT),
            ..Default::default()
        };
        let response = self.call_within_quota::<delete_topics::Api>(&request, |response| {
            response.responses.first().map(|result| result.error_code)
        });
        let result = only_result(response.await?.responses, "DeleteTopics")?;
        check_topic(name, result.error_code, result.error_message)
    }

    /// Asks the controller for a change of partitions. While a quota refuses it, it is repeated after the pause that
    /// the broker names, for up to [`CHANGE_TIMEOUT`]. `code` finds the result in a response.
    async fn call_within_quota<A: Api>(
        &self,
        request: &A::Request,
        code: fn(&A::Response) -> Option<ErrorCode>,
    ) -> Result<A::Response, ClientError> {
        let end = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let mut response = self.change::<A>(request).await?;
            if code(&response) != Some(ErrorCode::ThrottlingQuotaExceeded) || Instant::now() >= end
            {
                return Ok(response);
            }
            let pause = pause_in(&mut response).unwrap_or(self.client.config().retry_backoff);
            sleep(pause.min(CHANGE_TIMEOUT)).await;
        }
    }

    /// All topics, sorted by name.
    pub async fn list_topics(&self) -> Result<Vec<TopicMetadata>, ClientError> {
        self.client.all_topics().await
    }

    /// All topics, sorted by name, as the controller knows them: including the changes that this client has just
    /// made.
    pub async fn newest_topics(&self) -> Result<Vec<TopicMetadata>, ClientError> {
        self.client.newest_topics().await
    }

    /// A topic's current metadata.
    pub async fn describe_topic(&self, name: &str) -> Result<TopicMetadata, ClientError> {
        let topic = self.client.topic_since(name, Instant::now()).await?;
        Ok(TopicMetadata::clone(&topic))
    }

    /// Adds partitions to a topic, so that it has `count` in all.
    pub async fn create_partitions(&self, topic: &str, count: i32) -> Result<(), ClientError> {
        let request = growth(topic, count);
        let response = self.call_within_quota::<create_partitions::Api>(&request, |response| {
            response.results.first().map(|result| result.error_code)
        });
        let result = only_result(response.await?.results, "CreatePartitions")?;
        check_topic(topic, result.error_code, result.error_message)
    }

    /// Deletes the records below offset `before`, or below the high watermark if it is [`Offset::NONE`]. Returns the
    /// partition's new start offset.
    pub async fn delete_records(
        &self,
        topic: &str,
        partition: i32,
        before: Offset,
    ) -> Result<Offset, ClientError> {
        let request = delete_records::Request {
            topics: vec![delete_records::DeleteRecordsTopic {
                name: topic.to_string(),
                partitions: vec![delete_records::DeleteRecordsPartition {
                    partition_index: partition,
                    offset: before,
                }],
            }],
            timeout_ms: millis(CHANGE_TIMEOUT),
        };
        let leader = self.client.leader(topic, partition).await?;
        let connection = self.client.broker(leader, Purpose::Control).await?;
        let response = connection.call::<delete_records::Api>(&request, CHANGE_TIMEOUT);
        let result = only_result(response.await?.topics, "DeleteRecords")?;
        let result = only_result(result.partitions, "DeleteRecords")?;
        check_partition(topic, partition, result.error_code, None)?;
        Ok(result.low_watermark)
    }
}
