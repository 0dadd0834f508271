//! Converts the config to the settings of each part of the broker.

use std::time::Duration;

use super::broker_settings::{kafka_listeners, largest_batch, static_configs};
use super::capacity::{open_logs_max, partitions_max, tail_cache_bytes};
use klamm_actors::partition::LogKeeperSettings;
use klamm_actors::supervisor::PartitionSettings;
use klamm_api::ApiSettings;
use klamm_config::{AUDIT_BATCH_BYTES_MAX, Config, DirectIo, Evict, FlushPolicy};
use klamm_engine::balance::BalanceSettings;
use klamm_engine::controller::Growth;
use klamm_engine::health::Threshold;
use klamm_engine::metadata::change::ChangeSettings;
use klamm_engine::metadata::create_topics::NewTopicDefaults;
use klamm_engine::metadata::internal_topics::InternalTopicSettings;
use klamm_engine::metadata::{BrokerDefaults, MetadataLimits};
use klamm_engine::replica::CommitRule;
use klamm_engine::supervision::SleepSettings;
use klamm_model::BrokerId;
use klamm_storage::log::TailCache;

pub fn partition_settings(config: &Config) -> PartitionSettings {
    PartitionSettings {
        keep: LogKeeperSettings {
            commit_rule: match config.log.flush {
                FlushPolicy::Synced => CommitRule::Synced,
                FlushPolicy::Os => CommitRule::Written,
            },
            checkpoint_interval: Duration::from_millis(config.log.checkpoint_interval_ms),
            retention_interval: Duration::from_millis(config.log.retention_check_interval_ms),
        },
        sleep: SleepSettings {
            idle_ms: i64::try_from(config.log.sleep_after_ms).unwrap_or(i64::MAX),
            awake_max: open_logs_max(config),
        },
        mailbox_capacity: config.actors.partition_mailbox_capacity,
        replica_lag_max: Duration::from_millis(config.cluster.replica_lag_time_max_ms),
        replica_selector: config.cluster.replica_selector,
        producer_expiration_ms: config.transactions.producer_id_expiration_ms.into(),
        backs_up: config.remote.backup_key_file.is_some(),
        direct_io: direct_io(config),
        sendfile: config.log.sendfile,
        tail_cache: TailCache::new(tail_cache_bytes(config)),
    }
}

fn direct_io(config: &Config) -> DirectIo {
    match config.log.direct_io {
        // Only the page cache keeps unsynced records if the process is killed.
        _ if config.log.flush == FlushPolicy::Os => DirectIo::Never,
        DirectIo::Auto if config.log.evict == Evict::Nothing => DirectIo::Never,
        configured => configured,
    }
}

/// The settings for requests of all listeners.
pub fn api_settings(config: &Config, defaults: BrokerDefaults) -> ApiSettings {
    ApiSettings {
        auto_create_topics: config.topics.auto_create_topics_enable,
        deletes_topics: config.topics.delete_topic_enable,
        batch_bytes_max: largest_batch(config),
        message_max_bytes: config.log.message_max_bytes.min(largest_batch(config)),
        defaults,
        kafka_listeners: (kafka_listeners(config))
            .map(|(section, name, _)| (section.to_owned(), name))
            .collect(),
        is_founder: founders(config).contains(&config.node.id),
        static_configs: static_configs(config),
    }
}

/// The settings by which the controller decides on changes.
pub fn change_settings(config: &Config, defaults: BrokerDefaults) -> ChangeSettings {
    ChangeSettings {
        new_topics: NewTopicDefaults {
            partitions: config.topics.num_partitions,
            replication_factor: config.topics.default_replication_factor,
        },
        defaults,
        limits: MetadataLimits {
            partitions_per_cluster_max: partitions_max(config),
            group_session_ms_min: config.groups.min_session_timeout_ms,
            group_session_ms_max: config.groups.max_session_timeout_ms,
            ..MetadataLimits::default()
        },
        quorum: Default::default(),
        unreachable: Vec::new(),
    }
}

pub fn internal_topic_settings(config: &Config) -> InternalTopicSettings {
    let (groups, transactions) = (&config.groups, &config.transactions);
    let nodes = match config.cluster.node(config.node.id) {
        // With two replicas, transactions would need both nodes.
        Some(_) if config.cluster.is_pair() => 1,
        _ => config.cluster.nodes.0.len().max(1),
    };
    InternalTopicSettings {
        nodes: i16::try_from(nodes).unwrap_or(i16::MAX),
        offsets_partitions: groups.offsets_topic_num_partitions,
        offsets_replication_factor: groups.offsets_topic_replication_factor,
        transactions_partitions: transactions.state_log_num_partitions,
        transactions_replication_factor: transactions.state_log_replication_factor,
        transactions_min_in_sync: transactions.state_log_min_isr,
        audit_replication_factor: config.audit.replication_factor,
        audit_retention_ms: config.audit.retention_ms,
        audit_batch_bytes_max: AUDIT_BATCH_BYTES_MAX as i64,
    }
}

/// The first voters, if the cluster is new.
pub fn founders(config: &Config) -> Vec<BrokerId> {
    match config.cluster.is_configured() {
        true => config.cluster.voters(),
        false => vec![config.node.id],
    }
}

pub fn growth(config: &Config) -> Growth {
    Growth {
        voters: config.cluster.wanted_voters(),
        is_requested: config.cluster.voter_count != 0,
        internal_topics: internal_topic_settings(config),
    }
}

pub fn slowness_threshold(config: &Config) -> Threshold {
    match config.cluster.slow_node_ms {
        0 => Threshold::OFF,
        ms => Threshold(ms.into()),
    }
}

pub fn balance_settings(config: &Config) -> BalanceSettings {
    let millis = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
    BalanceSettings {
        is_on_by_default: config.cluster.balance_by_default,
        interval_ms: millis(config.cluster.balance_interval_ms),
        dead_after_ms: millis(config.cluster.balance_dead_after_ms),
        disk_percent_max: config.cluster.balance_disk_percent_max,
    }
}
