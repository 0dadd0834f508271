//! [`Store`]: replays the topic `_schemas` into this node's state.

use std::panic::resume_unwind;
use std::sync::Arc;

use actix_rt::task::JoinError;
use klamm_client::{Batches, Client};
use klamm_engine::metadata::{BrokerDefaults, CleanupPolicy, MetadataImage, TopicConfig};
use klamm_model::Offset;
use klamm_record::RecordView;
use klamm_registry::{ApiError, Decision, ParsedRecord, Registry, Settings};
use tokio::sync::watch;

use super::{Query, SharedState, TOPIC};
use crate::{Broker, Position, Replica, StateTopic, StateTopicError};

/// Fewer records aren't worth a second thread.
const PARALLEL_RECORDS_MIN: usize = 100;

pub struct Store {
    pub state: Arc<SharedState>,
    topic: StateTopic,
    client: Client,
    images: watch::Receiver<Arc<MetadataImage>>,
    settings: Settings,
    /// The configs of topics that don't set them.
    defaults: BrokerDefaults,
}

impl Store {
    pub fn new(broker: &Broker, state: Arc<SharedState>) -> Store {
        let context = &broker.context;
        Store {
            topic: StateTopic::new(TOPIC, broker, state.position()),
            state,
            client: broker.client.clone(),
            images: context.cluster.images.clone(),
            settings: Settings {
                cluster_id: context.cluster.id.0.clone(),
                record_bytes_max: context.replicas.settings.message_max_bytes,
                ..Settings::default()
            },
            defaults: context.replicas.settings.defaults.clone(),
        }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// See [`StateTopic::catch_up`].
    pub async fn catch_up(&self) -> Result<(), ApiError> {
        self.topic.catch_up().await.map_err(api_error)
    }

    /// See [`StateTopic::replayed_to`].
    pub async fn replayed_to(&self, offset: Offset) -> Result<(), ApiError> {
        self.topic.replayed_to(offset).await.map_err(api_error)
    }

    /// Decides on the current state, once the topic is loaded. Also returns the offset that follows that state.
    pub async fn decide(&self, query: &Arc<Query>) -> Result<(Decision, Offset), ApiError> {
        self.replayed_to(Offset(0)).await?;
        self.state.decide(query).await
    }

    /// Creates the topic unless it exists.
    pub async fn create_topic(&self) -> Result<(), ApiError> {
        self.topic.create().await.map_err(api_error)
    }

    /// Whether the topic exists, as far as this node knows. Fails if its records would expire.
    pub fn has_topic(&self) -> Result<bool, ApiError> {
        let image = self.images.borrow().clone();
        let Some(topic) = image.topic_by_name(TOPIC) else {
            return Ok(false);
        };
        match TopicConfig::resolve(&topic.configs, &self.defaults).cleanup_policy {
            CleanupPolicy::Compact => Ok(true),
            _ => Err(ApiError::store(format!(
                "set cleanup.policy=compact for the topic {TOPIC}, or its schemas will be deleted"
            ))),
        }
    }

    /// See [`StateTopic::replay`].
    pub async fn replay(&self) {
        self.topic.replay(self).await;
    }
}

impl Replica for Store {
    type State = Registry;

    fn empty(&self) -> Registry {
        Registry::new(self.settings.clone())
    }

    fn replay(registry: &mut Registry, batches: &Batches) {
        replay_batches(registry, batches);
    }

    async fn update(
        &self,
        position: Position,
        change: impl FnOnce(&mut Registry) + Send + 'static,
    ) -> Result<(), JoinError> {
        self.state.update(position, change).await
    }
}

fn api_error(error: StateTopicError) -> ApiError {
    match error {
        StateTopicError::NoLeader(message) => ApiError::no_leader(message),
        StateTopicError::Timeout(message) => ApiError::timeout(message),
        StateTopicError::Other(message) => ApiError::store(message),
    }
}

/// If there are many records, a second thread parses the later ones meanwhile.
fn replay_batches(registry: &mut Registry, batches: &Batches) {
    let records = batches.into_iter().flat_map(|batch| batch.records());
    let records: Vec<_> = records.collect();
    let mut replay = |(offset, record): (Offset, ParsedRecord<'_>)| {
        if let Err(error) = registry.replay_parsed(offset.0, record) {
            log::warn!("{TOPIC}: ignoring the record at offset {offset}: {error}");
        }
    };
    if records.len() < PARALLEL_RECORDS_MIN {
        return records.iter().map(parse).for_each(replay);
    }
    let (first, later) = records.split_at(records.len() * 2 / 5);
    std::thread::scope(|scope| {
        let later = scope.spawn(|| later.iter().map(parse).collect::<Vec<_>>());
        first.iter().map(parse).for_each(&mut replay);
        let later = later.join().unwrap_or_else(|panic| resume_unwind(panic));
        later.into_iter().for_each(replay);
    });
}

fn parse<'a>(record: &RecordView<'a>) -> (Offset, ParsedRecord<'a>) {
    let key = record.key.unwrap_or_default();
    (record.offset, ParsedRecord::new(key, record.value))
}
