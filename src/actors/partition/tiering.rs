//! [`Tiering`]: what a replica knows of the bucket. It reads the latest metadata, since uploads cause no update of a replica.

use std::sync::Arc;

use super::leader::Metadata;
use klamm_engine::metadata::{TierConfig, TopicConfig};
use klamm_engine::tier::RemoteLog;
use klamm_model::{Offset, PartitionId, Timestamp};
use klamm_storage::log::{Log, LogError, RemovalJob};

pub struct Tiering {
    id: PartitionId,
    metadata: Arc<dyn Metadata>,
    /// The topic's configs.
    pub config: Arc<TopicConfig>,
}

impl Tiering {
    pub fn new(id: PartitionId, metadata: Arc<dyn Metadata>, config: Arc<TopicConfig>) -> Tiering {
        Tiering {
            id,
            metadata,
            config,
        }
    }

    pub fn is_on(&self) -> bool {
        self.config.tier.is_some()
    }

    /// The partition's pointer.
    pub fn remote(&self) -> RemoteLog {
        self.metadata.image().remote().log(self.id).clone()
    }

    /// The first offset that clients can read from either tier.
    pub fn log_start(&self, log: &Log) -> Offset {
        match self.is_on() {
            true => self
                .metadata
                .image()
                .remote()
                .log(self.id)
                .log_start(log.start_offset()),
            false => log.start_offset(),
        }
    }

    /// Deletes old segments: those of a tiered log only if the metadata show that they are uploaded or deleted.
    pub fn apply_retention(&self, log: &mut Log, now: Timestamp) -> Result<RemovalJob, LogError> {
        match self.config.tier {
            Some(TierConfig {
                local_retention, ..
            }) => log.apply_local_retention(local_retention, self.remote().released_end(), now),
            None => log.apply_retention(now),
        }
    }
}
