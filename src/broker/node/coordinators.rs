//! Starts the coordinators of groups, of transactions and of share groups' state.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::broker_settings::largest_batch;
use klamm_actors::coordinator::CoordinatorSettings;
use klamm_actors::group_coordinator::{GroupCoordinators, GroupCore, forget_deleted_topics};
use klamm_actors::peer::Peers;
use klamm_actors::service::{OnFailure, Services};
use klamm_actors::share::{ShareResources, Shares, StateCore};
use klamm_actors::status::Kind;
use klamm_actors::supervisor::NodeResources;
use klamm_actors::tier::Tiers;
use klamm_actors::transactions::{TransactionCore, TransactionResources, Transactions};
use klamm_config::{self as config, Config, ConsumerAssignor};
use klamm_engine::group::{Assignor, ConsumerSettings, GroupSettings};
use klamm_engine::metadata::BrokerDefaults;
use klamm_engine::transaction::TransactionSettings;
use klamm_model::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};

/// Starts a coordinator for each partition of an internal topic that this broker leads, until the node stops.
pub fn start_coordinators(
    config: &Config,
    resources: &NodeResources,
    peers: Option<Peers>,
    tiers: Arc<Tiers>,
    services: &Services,
    stopping: &CancellationToken,
) -> (GroupCoordinators, Transactions, Arc<Shares>) {
    let groups = GroupCoordinators::new(resources.raft.image());
    let transactions = Transactions::new(TransactionResources {
        node: resources.node,
        images: resources.raft.image(),
        controller: resources.controller.clone(),
        partitions: resources.partitions.clone(),
        groups: groups.clone(),
        peers: peers.clone(),
    });
    let host = Host {
        resources,
        transactions: &transactions,
        stopping,
    };

    let settings = group_settings(&config.groups, resources.defaults.clone());
    let images = resources.raft.image();
    let new_core = move || GroupCore::new(settings.clone()).with_image(&images.borrow());
    let settings = host.settings(Kind::GroupCoordinator, OFFSETS_TOPIC, new_core);
    groups.start(settings, services);
    let (handle, stopping) = (groups.clone(), stopping.clone());
    let cleanup = move || forget_deleted_topics(handle.clone(), stopping.clone());
    services.start("offset_cleanup", OnFailure::Restart, cleanup);

    let settings = TransactionSettings {
        max_timeout_ms: config.transactions.max_timeout_ms,
        id_expiration_ms: config.transactions.id_expiration_ms.into(),
    };
    let new_core = move || TransactionCore::new(settings);
    let settings = host.settings(Kind::TransactionCoordinator, TRANSACTIONS_TOPIC, new_core);
    transactions.start(settings, services);
    tiers.connect(transactions.coordinators());

    let shares = Shares::new(ShareResources {
        node: resources.node,
        images: resources.raft.image(),
        defaults: resources.defaults.clone(),
        controller: resources.controller.clone(),
        partitions: resources.partitions.clone(),
        tiers,
        peers,
        registry: resources.registry.clone(),
        mailbox_capacity: resources.settings.mailbox_capacity,
        batch_bytes_max: largest_batch(config),
    });
    let settings = host.settings(
        Kind::ShareCoordinator,
        SHARE_STATE_TOPIC,
        StateCore::default,
    );
    shares.start(
        settings,
        resources.settings.keep.retention_interval,
        services,
    );
    (groups, transactions, shares)
}

/// What the coordinators of all kinds share.
struct Host<'a> {
    resources: &'a NodeResources,
    transactions: &'a Transactions,
    stopping: &'a CancellationToken,
}

impl Host<'_> {
    fn settings<C>(
        &self,
        kind: Kind,
        topic: &'static str,
        new_core: impl Fn() -> C + Send + 'static,
    ) -> CoordinatorSettings<C> {
        let resources = self.resources;
        CoordinatorSettings {
            node: resources.node,
            kind,
            topic,
            new_core: Box::new(new_core),
            mailbox_capacity: resources.settings.mailbox_capacity,
            partitions: resources.partitions.clone(),
            participants: Arc::new(self.transactions.clone()),
            images: resources.raft.image(),
            arbiters: resources.arbiters.clone(),
            registry: resources.registry.clone(),
            stopping: self.stopping.clone(),
        }
    }
}

fn group_settings(config: &config::Groups, defaults: BrokerDefaults) -> GroupSettings {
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
            defaults,
        },
    }
}

fn assignor(config: ConsumerAssignor) -> Assignor {
    match config {
        ConsumerAssignor::Uniform => Assignor::Uniform,
        ConsumerAssignor::Range => Assignor::Range,
    }
}
