//! Starts the coordinators of consumer groups.

use klamm_actors::coordinator::{run_coordinators, CoordinatorSettings};
use klamm_actors::group_coordinator::{
    forget_deleted_topics, GroupCoordinators, GroupCore, OFFSETS_TOPIC,
};
use klamm_actors::status::Kind;
use klamm_actors::supervisor::NodeResources;
use klamm_api::OffsetsTopic;
use klamm_config::{self as config, ConsumerAssignor};
use klamm_engine::group::{Assignor, ConsumerSettings, GroupSettings};
use tokio_util::sync::CancellationToken;

/// Starts a coordinator for each partition of `__consumer_offsets` that this broker leads, until the node stops.
pub fn start_groups(
    config: &config::Groups,
    resources: &NodeResources,
    stopping: CancellationToken,
) -> GroupCoordinators {
    let groups = GroupCoordinators::new(resources.raft.image());
    let settings = settings(config);
    let coordinators = CoordinatorSettings {
        node: resources.node,
        kind: Kind::GroupCoordinator,
        topic: OFFSETS_TOPIC,
        new_core: Box::new(move || GroupCore::new(settings.clone())),
        mailbox_capacity: resources.settings.mailbox_capacity,
        partitions: resources.partitions.clone(),
        images: resources.raft.image(),
        arbiters: resources.arbiters.clone(),
        registry: resources.registry.clone(),
        stopping: stopping.clone(),
    };
    actix_rt::spawn(run_coordinators(coordinators, groups.coordinators()));
    actix_rt::spawn(forget_deleted_topics(groups.clone(), stopping));
    groups
}

/// The settings with which `__consumer_offsets` is created in a cluster with this number of nodes.
pub fn offsets_topic(config: &config::Groups, nodes: usize) -> OffsetsTopic {
    let nodes = i16::try_from(nodes).unwrap_or(i16::MAX);
    let replication_factor = config.offsets_topic_replication_factor.min(nodes);
    OffsetsTopic::new(config.offsets_topic_num_partitions, replication_factor)
}

fn settings(config: &config::Groups) -> GroupSettings {
    GroupSettings {
        min_session_timeout_ms: config.min_session_timeout_ms,
        max_session_timeout_ms: config.max_session_timeout_ms,
        max_size: config.max_size,
        initial_rebalance_delay_ms: config.initial_rebalance_delay_ms.into(),
        offset_metadata_max_bytes: config.offset_metadata_max_bytes.into(),
        offsets_retention_ms: i64::from(config.offsets_retention_minutes) * 60_000,
        offsets_retention_check_interval_ms: config.offsets_retention_check_interval_ms.into(),
        consumer: ConsumerSettings {
            session_timeout_ms: config.consumer_session_timeout_ms,
            heartbeat_interval_ms: config.consumer_heartbeat_interval_ms,
            max_size: config.consumer_max_size,
            assignors: config.consumer_assignors.iter().map(assignor).collect(),
            migration: config.consumer_migration_policy,
        },
    }
}

fn assignor(config: ConsumerAssignor) -> Assignor {
    match config {
        ConsumerAssignor::Uniform => Assignor::Uniform,
        ConsumerAssignor::Range => Assignor::Range,
    }
}
