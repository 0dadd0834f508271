//! For `klamm mirror` and `klamm-streams`: a client of Apache Kafka, and requests that the library has no methods for.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::connection::Purpose;
use crate::{Client, ClientError, TopicMetadata};
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::{Api, fetch, metadata, produce};

pub use crate::aborted::AbortedTransactions;

/// The first version of Produce with copies.
const COPIES_VERSION: i16 = 2;

/// Sends requests as they are, once unless it says otherwise.
#[derive(Clone, Copy, Debug)]
pub struct Raw<'a>(pub &'a Client);

impl Raw<'_> {
    /// The metadata of all topics, or of none, with the cluster's id and its brokers.
    pub async fn metadata(
        self,
        topics: Option<Vec<metadata::MetadataRequestTopic>>,
    ) -> Result<(metadata::Response, Vec<TopicMetadata>), ClientError> {
        let request = metadata::Request {
            topics,
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let response = self.0.call_any::<metadata::Api>(&request).await?;
        let topics = self.0.topics_in(&response);
        Ok((response, topics))
    }

    /// A topic's metadata, no older than `since`. Concurrent callers share one request.
    pub async fn topic_since(
        self,
        name: &str,
        since: Instant,
    ) -> Result<Arc<TopicMetadata>, ClientError> {
        self.0.topic_since(name, since).await
    }

    /// Refreshes several topics with one request, for [`Self::topic_since`].
    pub async fn prefetch_topics(self, names: &[&str]) {
        self.0.prefetch_topics(names).await;
    }

    /// Asks this broker, or any. The request must not wait there.
    pub async fn call<A: Api>(
        self,
        broker: Option<BrokerId>,
        request: &A::Request,
    ) -> Result<A::Response, ClientError> {
        self.0.admin().call_broker::<A>(broker, request).await
    }

    /// Asks the controller, which knows every change that has been answered. The request must not wait there.
    pub async fn call_controller<A: Api>(
        self,
        request: &A::Request,
    ) -> Result<A::Response, ClientError> {
        self.0.call_controller::<A>(request, Duration::ZERO).await
    }

    /// Asks the group's coordinator. Retries while it moves or loads, which `code` reads from the response.
    pub async fn call_coordinator<A: Api>(
        self,
        group: &str,
        request: &A::Request,
        code: fn(&A::Response) -> Option<ErrorCode>,
    ) -> Result<A::Response, ClientError> {
        (self.0.admin().call_coordinator::<A>(group, request, code)).await
    }

    /// Sends a Fetch on the connection for long polls.
    pub async fn poll(
        self,
        broker: BrokerId,
        request: &fetch::Request,
    ) -> Result<fetch::Response, ClientError> {
        let connection = self.0.broker(broker, Purpose::Fetch).await?;
        let wait = Duration::from_millis(request.max_wait_ms.max(0) as u64);
        connection.call::<fetch::Api>(request, wait).await
    }

    /// Sends a Produce with copies, which an earlier release would take for a client's batches.
    pub async fn produce_copies(
        self,
        broker: BrokerId,
        request: &produce::Request,
    ) -> Result<produce::Response, ClientError> {
        let connection = self.0.broker(broker, Purpose::Produce).await?;
        connection.require::<produce::Api>(COPIES_VERSION)?;
        (connection.call::<produce::Api>(request, Duration::ZERO)).await
    }
}
