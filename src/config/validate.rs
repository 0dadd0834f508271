//! Checks the sections of a config, and those without a file of their own here.

use super::checks::{TIMEOUT_MS_MAX, key, require};
use super::{
    Actors, Config, ConfigError, Metadata, Node, Shutdown, Topics, audit, cluster, connect, groups,
    listeners, log, remote, security, transactions,
};

/// actix's default of 16 makes messages between threads 12 times as expensive.
const MAILBOX_CAPACITY_MIN: usize = 256;
const MAILBOX_CAPACITY_MAX: usize = 1 << 20;
const ARBITERS_MAX: usize = 1024;
/// Raft needs several heartbeats in an election timeout.
const HEARTBEATS_PER_TIMEOUT_MIN: u64 = 2;

impl Config {
    /// Fails for the first invalid value, with its key and the reason.
    pub fn validate(&self) -> Result<(), ConfigError> {
        validate_node(&self.node)?;
        cluster::validate(self)?;
        listeners::validate(&self.listeners, &self.log)?;
        if self.cluster.is_configured() {
            self.check_peer_listener()?;
        }
        security::validate(self)?;
        log::validate(&self.log)?;
        remote::validate(self)?;
        audit::validate(self)?;
        validate_topics(&self.topics)?;
        groups::validate(&self.groups)?;
        transactions::validate(&self.transactions)?;
        connect::validate(&self.connect)?;
        validate_metadata(&self.metadata)?;
        validate_actors(&self.actors)?;
        validate_shutdown(&self.shutdown)
    }
}

fn validate_node(node: &Node) -> Result<(), ConfigError> {
    require(node.id.0 >= 0, "node.id", "can't be negative")?;
    require(
        !node.data_dir.as_os_str().is_empty(),
        "node.data_dir",
        "can't be empty",
    )?;
    require(
        node.rack.as_deref() != Some(""),
        "node.rack",
        "can't be empty; leave it out for no rack",
    )
}

fn validate_topics(topics: &Topics) -> Result<(), ConfigError> {
    let partitions_max = topics.partitions_max;
    key!(topics.num_partitions).at_least(1)?;
    key!(topics.default_replication_factor).at_least(1)?;
    key!(topics.min_insync_replicas).at_least(1)?;
    key!(topics.num_partitions).require(
        |it| partitions_max == 0 || i64::from(it) <= partitions_max as i64,
        format!("can't be above topics.partitions_max ({partitions_max})"),
    )
}

fn validate_metadata(metadata: &Metadata) -> Result<(), ConfigError> {
    let timeout_min = metadata.election_timeout_min_ms;
    key!(metadata.heartbeat_ms).interval()?;
    key!(metadata.election_timeout_min_ms).require(
        |it| it >= metadata.heartbeat_ms * HEARTBEATS_PER_TIMEOUT_MIN,
        format!("must be at least {HEARTBEATS_PER_TIMEOUT_MIN} times metadata.heartbeat_ms"),
    )?;
    key!(metadata.election_timeout_max_ms).require(
        |it| it > timeout_min,
        format!("must be above metadata.election_timeout_min_ms ({timeout_min})"),
    )?;
    key!(metadata.election_timeout_max_ms).at_most(TIMEOUT_MS_MAX)?;
    key!(metadata.snapshot_every_bytes).at_least(64 * 1024)
}

fn validate_actors(actors: &Actors) -> Result<(), ConfigError> {
    key!(actors.arbiters).at_most(ARBITERS_MAX)?;
    key!(actors.partition_mailbox_capacity).between(MAILBOX_CAPACITY_MIN, MAILBOX_CAPACITY_MAX)
}

fn validate_shutdown(shutdown: &Shutdown) -> Result<(), ConfigError> {
    key!(shutdown.drain_timeout_ms).at_most(TIMEOUT_MS_MAX)
}
