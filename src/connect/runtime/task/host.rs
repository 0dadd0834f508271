//! [`Host`]: the node as its tasks see it.

use std::collections::HashMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::watch;

use klamm_api::ApiContext;
use klamm_client::{Client, ClientConfig};
use klamm_connect::{Error, Result, Sandbox, async_trait};
use klamm_converters::{Environment, LocalRegistry};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{Caller, TopicId};
use klamm_services::Broker;

use super::Owner;

/// How long a source may take to use the new partitions of a topic.
const METADATA_AGE_MAX: Duration = Duration::from_secs(5);
/// Brokers refuse longer client ids.
const CLIENT_ID_BYTES_MAX: usize = 255;

/// What a node offers its tasks. Clones are cheap.
#[derive(Clone)]
pub struct Host {
    /// The node's broker.
    pub broker: Broker,
    /// The files and addresses that connectors may use.
    pub sandbox: Sandbox,
    /// How fast a task may write to the disks while other producers are active.
    pub paced_bytes_per_second: Option<NonZeroU64>,
    /// A runtime that lasts as long as the node. Whatever uses the node's client runs there, since the connections that it
    /// opens would otherwise end with the task's thread.
    pub runtime: Handle,
}

impl Host {
    pub fn context(&self) -> &ApiContext {
        &self.broker.context
    }

    pub fn image(&self) -> Arc<MetadataImage> {
        self.context().cluster.image()
    }

    /// Reports the changes of the metadata from now on.
    pub fn image_changes(&self) -> ImageChanges {
        let mut images = self.context().cluster.images.clone();
        images.mark_unchanged();
        ImageChanges(images)
    }

    /// The metadata with all changes that any node has acknowledged.
    pub async fn current_image(&self) -> Result<Arc<MetadataImage>> {
        let current = self.context().cluster.controller.current_image().await;
        current.map_err(Error::retriable)
    }

    /// For each topic that isn't internal, the sum of the high watermarks of its replicas on this node.
    pub fn progress_of_topics(&self) -> HashMap<TopicId, i64> {
        let (image, replicas) = (self.image(), self.context().replicas.partitions.current());
        let ordinary = replicas
            .topics()
            .filter(|(name, _)| image.internal_topic(name.as_str()).is_none());
        let progress = ordinary.map(|(_, topic)| {
            let ends = topic
                .partitions
                .values()
                .map(|it| it.gauges().high_watermark().0);
            (topic.id, ends.fold(0, i64::saturating_add))
        });
        progress.collect()
    }

    /// A duration from the node's config, by its name in Kafka.
    pub fn setting(&self, name: &str) -> Option<Duration> {
        let mut configs = self.context().replicas.settings.static_configs.iter();
        let value = configs.find(|config| config.name == name)?.value.as_ref()?;
        value.parse().ok().map(Duration::from_millis)
    }

    /// A client with all rights, whose connections live on the caller's runtime.
    pub fn new_client(&self, client_id: &str) -> Client {
        let fitting = client_id
            .char_indices()
            .take_while(|(at, char)| at + char.len_utf8() <= CLIENT_ID_BYTES_MAX);
        self.broker.client.with_own_connections(ClientConfig {
            client_id: fitting.map(|(_, char)| char).collect(),
            metadata_age_max: METADATA_AGE_MAX,
            ..ClientConfig::default()
        })
    }

    /// What the converters of this user's connector may use.
    pub fn environment(&self, owner: &Owner) -> Environment {
        let registry = RegistryOfUser {
            broker: self.broker.clone(),
            caller: owner.caller(),
        };
        Environment {
            sandbox: self.sandbox.clone(),
            registry: Some(Arc::new(registry)),
        }
    }

    /// Waits until this node knows all schemas that any node has registered.
    pub async fn catch_up_with_schemas(&self) -> Result<()> {
        let schemas = self.context().replicas.schemas.clone();
        let caught_up = self
            .runtime
            .spawn(async move { schemas.catch_up().await })
            .await;
        caught_up
            .map_err(Error::retriable)?
            .map_err(Error::retriable)
    }
}

pub struct ImageChanges(watch::Receiver<Arc<MetadataImage>>);

impl ImageChanges {
    /// The metadata after their next change. Cancel-safe.
    pub async fn next(&mut self) -> Arc<MetadataImage> {
        match self.0.changed().await {
            Ok(()) => self.0.borrow_and_update().clone(),
            Err(_) => std::future::pending().await,
        }
    }
}

/// The node's schema registry, which checks the rights of its callers.
struct RegistryOfUser {
    broker: Broker,
    caller: Caller,
}

#[async_trait]
impl LocalRegistry for RegistryOfUser {
    async fn call(&self, request: http::Request<Bytes>) -> Result<http::Response<Bytes>> {
        Ok(self
            .broker
            .call_registry(self.caller.clone(), request)
            .await)
    }
}
