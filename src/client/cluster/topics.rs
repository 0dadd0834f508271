//! Topic metadata, and which broker's answer to trust.
//!
//! A broker that is cut off from the others, but not from this client, still answers with outdated metadata, for
//! example that it leads a partition. So older metadata never replaces newer. A caller that suspects a leader gets
//! its answer from another broker. And when a broker repeats what is already known, the client cross-checks that
//! with another one.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Boxed, Client, FIRST_ATTEMPT_TIMEOUT, LATE_AFTER, LEADER_CHECK_INTERVAL};
use crate::metadata::TopicMetadata;
use crate::{ClientError, denial};
use klamm_model::{BrokerId, ErrorCode, Operation, lock};
use klamm_protocol::metadata;

/// How long an unknown topic is retried: not every broker knows a new topic at once.
pub(crate) const TOPIC_PROPAGATION: Duration = Duration::from_millis(500);
/// The topics in one Metadata request.
const TOPICS_PER_REQUEST: usize = 1000;

fn all_topics_request() -> metadata::Request {
    metadata::Request {
        topics: None,
        allow_auto_topic_creation: false,
        ..Default::default()
    }
}

fn topics_request(names: &[&str]) -> metadata::Request {
    let topics = names.iter().map(|name| metadata::MetadataRequestTopic {
        topic_id: Default::default(),
        name: Some(name.to_string()),
    });
    metadata::Request {
        topics: Some(topics.collect()),
        ..all_topics_request()
    }
}

impl Client {
    /// All topics, sorted by name.
    pub(crate) async fn all_topics(&self) -> Result<Vec<TopicMetadata>, ClientError> {
        let request = all_topics_request();
        let response = self.call_any::<metadata::Api>(&request).await?;
        Ok(self.topics_in(&response))
    }

    /// All topics as the controller knows them, which learns of each change first.
    pub(crate) async fn newest_topics(&self) -> Result<Vec<TopicMetadata>, ClientError> {
        let request = all_topics_request();
        let call = self.call_controller::<metadata::Api>(&request, Duration::ZERO);
        Ok(self.topics_in(&call.await?))
    }

    /// Updates the cache, and returns the topics without an error, sorted by name.
    pub(crate) fn topics_in(&self, response: &metadata::Response) -> Vec<TopicMetadata> {
        lock(&self.inner.cache).update(response);
        let named = response.topics.iter().filter_map(|topic| {
            let name = topic.name.as_ref()?;
            topic
                .error_code
                .is_ok()
                .then(|| TopicMetadata::from_wire(name, topic))
        });
        let mut topics: Vec<_> = named.collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        topics
    }

    /// A topic's metadata, from the cache if it is there.
    pub async fn topic(&self, name: &str) -> Result<Arc<TopicMetadata>, ClientError> {
        match self.known_topic(name) {
            Some(topic) => Ok(topic),
            None => self.topic_since(name, Instant::now()).await,
        }
    }

    /// A topic's metadata, no older than `since`. Concurrent callers share one request.
    pub(crate) async fn topic_since(
        &self,
        name: &str,
        since: Instant,
    ) -> Result<Arc<TopicMetadata>, ClientError> {
        self.find_topic(name, since, None).await
    }

    /// Refreshes many topics at once, which saves their lookups a round trip each. It leaves errors to those lookups.
    pub(crate) async fn prefetch_topics(&self, names: &[&str]) {
        for names in names.chunks(TOPICS_PER_REQUEST).filter(|it| it.len() > 1) {
            let request = topics_request(names);
            let Ok(response) = self.call_any::<metadata::Api>(&request).await else {
                return;
            };
            let is_repeated = names.iter().any(|it| self.known_topic(it).is_some());
            lock(&self.inner.cache).update(&response);
            if is_repeated {
                self.cross_check(request);
            }
        }
    }

    /// Like [`Client::topic_since`], for a caller that suspects `suspect` of having lost its leadership. That
    /// broker may be the last to know, so it is asked only if no other one answers.
    pub(crate) async fn topic_from_others(
        &self,
        name: &str,
        since: Instant,
        suspect: BrokerId,
    ) -> Result<Arc<TopicMetadata>, ClientError> {
        self.find_topic(name, since, Some(suspect)).await
    }

    /// Returns when a request that was sent to `sent_to` is late, and another broker leads the partition. The error
    /// stands for the missing response.
    pub(crate) async fn leader_replaced(
        &self,
        topic: &str,
        partition: i32,
        sent_to: BrokerId,
        since: Instant,
    ) -> ClientError {
        let mut check_at = since + LATE_AFTER;
        loop {
            sleep_until(check_at).await;
            // If no broker can tell, the answer may still come.
            let known = self.topic_from_others(topic, check_at, sent_to).await;
            let leader = known.and_then(|topic| leader_in(&topic, partition));
            if leader.is_ok_and(|leader| leader != sent_to) {
                return ClientError::Partition {
                    topic: topic.to_owned(),
                    partition,
                    code: ErrorCode::NotLeaderOrFollower,
                    message: format!(
                        "can't reach the previous leader, broker {sent_to}; another broker is now the leader"
                    ),
                };
            }
            check_at = Instant::now() + LEADER_CHECK_INTERVAL;
        }
    }

    fn find_topic<'a>(
        &'a self,
        name: &'a str,
        since: Instant,
        suspect: Option<BrokerId>,
    ) -> Boxed<'a, Result<Arc<TopicMetadata>, ClientError>> {
        Box::pin(async move {
            let deadline = Instant::now() + TOPIC_PROPAGATION;
            let mut attempts = 0;
            loop {
                match self.request_topic(name, since, suspect).await {
                    Err(error)
                        if error.code() == Some(ErrorCode::UnknownTopicOrPartition)
                            && Instant::now() < deadline =>
                    {
                        attempts += 1;
                        sleep(self.inner.config.backoff(attempts)).await;
                    }
                    answer => return answer,
                }
            }
        })
    }

    /// One attempt to get a topic's metadata that is no older than `since`.
    pub(crate) async fn request_topic(
        &self,
        name: &str,
        since: Instant,
        suspect: Option<BrokerId>,
    ) -> Result<Arc<TopicMetadata>, ClientError> {
        let _lock = self.inner.refresh_lock.lock().await;
        let known = lock(&self.inner.cache).topics.get(name).cloned();
        if let Some(topic) = known.as_ref().filter(|topic| topic.fetched_at > since) {
            return Ok(topic.metadata.clone());
        }
        let request = topics_request(&[name]);
        let addresses = match suspect {
            Some(suspect) => self.addresses_suspect_last(suspect),
            None => self.addresses(),
        };
        let call = self.call_first_of::<metadata::Api>(addresses, &request);
        let response = call.await?;
        let updated = {
            let mut cache = lock(&self.inner.cache);
            cache.update(&response);
            cache.topics.get(name).map(|topic| topic.metadata.clone())
        };
        if let Some(topic) = updated {
            if known.is_some_and(|known| known.metadata == topic) {
                self.cross_check(request);
            }
            return Ok(topic);
        }
        let mut results = response.topics.iter();
        let result = results.find(|topic| topic.name.as_deref() == Some(name));
        let code = result.map_or(ErrorCode::UnknownTopicOrPartition, |it| it.error_code);
        Err(ClientError::Topic {
            topic: name.to_string(),
            code,
            message: denial::of_topic(code, Operation::Describe, name),
        })
    }

    /// The suspect comes last, even if the bootstrap addresses have another name for it.
    fn addresses_suspect_last(&self, suspect: BrokerId) -> Vec<String> {
        let mut addresses = self.addresses();
        let cache = lock(&self.inner.cache);
        let others = cache.brokers.values().filter(|it| it.id != suspect);
        let others: HashSet<String> = others.map(|it| self.address(it)).collect();
        addresses.sort_by_key(|address| !others.contains(address));
        addresses
    }

    /// Sends the request that was just answered to another broker too. It runs in the background, as that broker
    /// may hang.
    fn cross_check(&self, request: metadata::Request) {
        let last_responsive = lock(&self.inner.last_responsive).clone();
        let mut others: Vec<String> = {
            let cache = lock(&self.inner.cache);
            let known = cache.brokers.values().map(|it| self.address(it));
            known
                .filter(|address| Some(address) != last_responsive.as_ref())
                .collect()
        };
        if others.is_empty() {
            return;
        }
        others.sort();
        let count = self.inner.cross_checks.fetch_add(1, Ordering::Relaxed);
        let address = others.swap_remove(count % others.len());
        let client = self.clone();
        tokio::spawn(async move {
            let call = client.call_address::<metadata::Api>(&address, &request);
            let Ok(Ok(response)) = timeout(FIRST_ATTEMPT_TIMEOUT, call).await else {
                return;
            };
            if lock(&client.inner.cache).correct(&response) {
                *lock(&client.inner.last_responsive) = Some(address);
            }
        });
    }

    /// The broker that leads a partition, from the cache if the topic is there.
    pub(crate) async fn leader(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<BrokerId, ClientError> {
        leader_in(&*self.topic(topic).await?, partition)
    }

    /// A topic's metadata, if it is in the cache.
    pub(crate) fn known_topic(&self, name: &str) -> Option<Arc<TopicMetadata>> {
        let cache = lock(&self.inner.cache);
        cache.topics.get(name).map(|topic| topic.metadata.clone())
    }
}

/// The broker that leads a partition. Fails if it has no leader.
pub(crate) fn leader_in(topic: &TopicMetadata, partition: i32) -> Result<BrokerId, ClientError> {
    let failed = |code| ClientError::Partition {
        topic: topic.name.to_string(),
        partition,
        code,
        message: String::new(),
    };
    let found = topic.partition(partition);
    let found = found.ok_or_else(|| failed(ErrorCode::UnknownTopicOrPartition))?;
    found
        .leader
        .ok_or_else(|| failed(ErrorCode::LeaderNotAvailable))
}

/// Whether an error means that the known leader is outdated, so that the metadata needs a refresh before a retry.
pub(crate) fn is_stale_metadata(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotLeaderOrFollower
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::NotController
            | ErrorCode::KafkaStorageError
    )
}
