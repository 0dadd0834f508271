//! The resources that the supervisor needs to start the node's actors.

use std::sync::Arc;
use std::time::Duration;

use actix::ArbiterHandle;

use crate::controller::ControllerHandle;
use crate::integrity::Findings;
use crate::partition::{LogKeeperSettings, LogLeases, LogWorkers, Partitions};
use crate::replication::Replicator;
use crate::status::Registry;
use klamm_engine::metadata::change::ChangeSettings;
use klamm_engine::metadata::{BrokerDefaults, CleanupPolicy, TopicConfig};
use klamm_engine::replica::ReplicaSelector;
use klamm_engine::supervision::SleepSettings;
use klamm_model::{BrokerId, DirectIo, Incarnation};
use klamm_raft::Raft;
use klamm_storage::data_dir::DataDir;
use klamm_storage::fs::FileSystem;
use klamm_storage::log::{Cleanup, CompactionConfig, LogConfig, TailCache};
use klamm_storage::replica_table::ReplicaTable;

/// The settings of all replicas of a node.
#[derive(Clone)]
pub struct PartitionSettings {
    /// For their logs.
    pub keep: LogKeeperSettings,
    /// When they sleep.
    pub sleep: SleepSettings,
    /// In messages.
    pub mailbox_capacity: usize,
    /// `replica.lag.time.max.ms`.
    pub replica_lag_max: Duration,
    /// Whether leaders send readers to a replica in their rack.
    pub replica_selector: ReplicaSelector,
    /// How long an idle producer's last batches are remembered.
    pub producer_expiration_ms: i64,
    /// Whether retention waits for the backup.
    pub backs_up: bool,
    /// Which logs bypass the page cache.
    pub direct_io: DirectIo,
    /// Where those keep their latest records.
    pub tail_cache: TailCache,
    /// Whether large reads may be sent from their files.
    pub sendfile: bool,
}

/// The supervisor's resources. They survive its restarts.
pub struct NodeResources {
    /// This broker.
    pub node: BrokerId,
    /// New with each start of the process.
    pub incarnation: Incarnation,
    /// Where the logs are opened.
    pub file_system: Arc<dyn FileSystem>,
    /// Finds and removes the logs' directories.
    pub data_dir: DataDir,
    /// Which logs exist, and the summaries of the closed ones.
    pub logs: ReplicaTable,
    /// Which of them are damaged.
    pub findings: Findings,
    /// Sync and compact the logs.
    pub workers: LogWorkers,
    /// The metadata.
    pub raft: Raft,
    /// For topics that don't set a config.
    pub defaults: BrokerDefaults,
    /// For replicas.
    pub settings: PartitionSettings,
    /// For the controller.
    pub changes: Arc<ChangeSettings>,
    /// The threads that replicas and coordinators run on.
    pub arbiters: Vec<ArbiterHandle>,
    /// Lists all actors.
    pub registry: Registry,
    /// Where the supervisor publishes the replicas.
    pub partitions: Partitions,
    /// One for each log.
    pub log_leases: LogLeases,
    /// Of this node. The supervisor restarts it when it fails.
    pub controller: ControllerHandle,
    /// Shared by all leaders.
    pub replicator: Replicator,
}

/// The settings of a topic's logs.
pub(super) fn log_config(topic: &TopicConfig, settings: &PartitionSettings) -> LogConfig {
    let compaction = CompactionConfig {
        dirty_millionths_min: topic.min_cleanable_dirty_millionths,
        lag_ms_min: topic.min_compaction_lag_ms,
        lag_ms_max: topic.max_compaction_lag_ms,
        delete_retention_ms: topic.delete_retention_ms,
    };
    LogConfig {
        segment_bytes: topic.segment_bytes.max(1) as u64,
        segment_ms: topic.segment_ms,
        retention_bytes: topic
            .retention_bytes
            .and_then(|bytes| bytes.try_into().ok()),
        retention_ms: topic.retention_ms,
        index_interval_bytes: topic.index_interval_bytes.max(0) as u64,
        timestamp_type: topic.message_timestamp_type,
        producer_expiration_ms: settings.producer_expiration_ms,
        direct_io: settings.direct_io,
        tail_cache: settings.tail_cache.clone(),
        sendfile: settings.sendfile,
        cleanup: match topic.cleanup_policy {
            CleanupPolicy::Delete => Cleanup::Delete,
            CleanupPolicy::Compact => Cleanup::Compact(compaction),
            CleanupPolicy::CompactAndDelete => Cleanup::CompactAndDelete(compaction),
        },
    }
}
