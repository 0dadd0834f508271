//! [`Tiering`]: what a replica knows of the bucket. It reads the latest metadata, since uploads cause no update of a replica.

use std::sync::Arc;

use super::leader::Metadata;
use super::replica::{PartitionGauges, ReplicaContext};
use klamm_engine::metadata::TopicConfig;
use klamm_engine::tier::RemoteLog;
use klamm_model::{Offset, PartitionId, Timestamp};
use klamm_storage::log::{Log, LogError, RemovalJob};

pub struct Tiering {
    id: PartitionId,
    metadata: Arc<dyn Metadata>,
    gauges: Arc<PartitionGauges>,
    /// Whether the node makes backups.
    backs_up: bool,
    /// The topic's configs.
    pub config: Arc<TopicConfig>,
}

impl Tiering {
    pub fn new(
        replica: &ReplicaContext,
        metadata: Arc<dyn Metadata>,
        config: Arc<TopicConfig>,
        backs_up: bool,
    ) -> Tiering {
        Tiering {
            id: replica.id,
            metadata,
            gauges: replica.gauges.clone(),
            backs_up,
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

    /// Whether retention waits for the upload of what it would delete, so that the backup has it.
    pub fn awaits_backup(&self) -> bool {
        self.backs_up
            && self.config.tier.is_none_or(|tier| tier.is_copied)
            && !self.gauges.demands.is_disk_full()
    }

    /// A restore point or a queue may still need the records that later ones would supersede.
    pub fn compaction_limit(&self, log: &Log, now: Timestamp) -> Offset {
        let reserved = self.gauges.demands.compaction_limit();
        reserved
            .unwrap_or(log.end_offset())
            .min(self.first_held(log, now))
    }

    /// From this offset on, queues keep the records from retention and compaction.
    pub fn first_held(&self, log: &Log, now: Timestamp) -> Offset {
        let Some(hold) = self.gauges.demands.hold() else {
            return log.end_offset();
        };
        let beyond_limits = log.expired_to(hold.limits, now).ok().flatten();
        hold.from.max(beyond_limits.unwrap_or_default())
    }

    /// Deletes old segments: those of a tiered or backed up log only if the metadata show that they are uploaded or deleted.
    pub fn apply_retention(&self, log: &mut Log, now: Timestamp) -> Result<RemovalJob, LogError> {
        if let Some(tier) = self.config.tier {
            let released_end = self.remote().released_end();
            return log.apply_local_retention(tier.local_retention, released_end, now);
        }
        let mut end = self.first_held(log, now);
        if self.awaits_backup() {
            end = end.min(self.remote().saved_end());
        }
        log.apply_retention_below(end, now)
    }
}
