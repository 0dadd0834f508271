//! Metadata commands: the content of the Raft log, and the only way to change the metadata.
//!
//! Commands are encoded as MessagePack maps keyed by field name, so that fields can be added. Rolling upgrades rely on
//! two rules:
//!
//! - The image holds the metadata version that the whole cluster has agreed on. A command or field of a later version
//!   is proposed only after the cluster has agreed on that version (see `metadata_version` in this directory).
//! - A node that reads an unknown command stops. It never skips the command, because its image would silently diverge
//!   from those of the other nodes.
//!
//! Four fields are exempt. Older builds ignore them, and nothing else in replay depends on them:
//!
//! - `metadata_version_max` of a registration, on which the agreement itself depends. A broker reports it again to each
//!   new active controller.
//! - A partition's `outage`, since an election must not wait for an upgrade.
//! - A partition's `is_pinned`, since explicit assignments must keep working during an upgrade.
//! - A broker's `slowness`, since a slow disk must not rule out a downgrade.
//!
//! A field that is added later has `#[serde(default)]`, so that older logs can still be read. It isn't written while it
//! has its default value, so that the encoding of older commands stays the same. A test pins the encoding of every
//! command.
//!
//! | version | added |
//! |---|---|
//! | 1 | everything that isn't listed below |
//! | 2 | [`BrokerState`], `ChangeBrokerState`, `ChangePartitions`, `SetMetadataVersion`; partition epochs increase |
//! | 3 | `ReadmitVoter` |
//! | 4 | `UnregisterBroker` |
//! | 5 | `SetBrokerConfigs` |
//! | 6 | topic configs that earlier builds refuse |
//! | 7 | topic configs for schema validation |
//! | 8 | the topic `__transaction_state`, and with it transactions in all logs |
//! | 9 | `SetCredential`, `DeleteCredential`, `CreateAcl`, `DeleteAcls` |
//! | 10 | `SetQuotas`, `ChangeRole`, `SetTokenKey` |
//! | 11 | the topics `_klamm_connect` and `_klamm_connect_offsets`; the topic configs of mirrors |
//! | 12 | `SetVoters`, `ReserveNodeId`; `BootstrapCluster` turns balancing on |
//! | 13 | `SetGroupConfigs`; broker configs for the cleaner and for the defaults of topics |
//! | 14 | logs are compared before a replica from outside the ISR is elected; the broker config `default.replication.factor` |
//! | 15 | `Remote`; tiered topics |
//! | 16 | the topic `__share_group_state`, and with it share groups; streams groups; the configs of both; `SetMetricsSubscription`; `max.decompressed.message.bytes` |
//! | 17 | restore points; restored partitions have loans; the ends of deleted topics; the group configs `klamm.share.hold.…` and `….assignor.offload.enable` |

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::broker_catalogue::{DEFAULT_REPLICATION_FACTOR, PLACEMENT_KEYS};
use super::config_catalogue::MAX_DECOMPRESSED_BYTES;
use super::config_catalogue::is_new_to_earlier_builds;
use super::group_configs::{is_newer_group_config, is_newest_group_config};
use super::internal_topics::InternalTopic;
use super::mirror_configs::is_mirror_config;
use super::remote::RemoteCommand;
use super::schema_configs::is_schema_config;
use super::share_catalogue::is_queue_config;
use super::tier_configs::needs_tiering;
use super::voters::Voters;
use super::{BrokerEpoch, BrokerList, BrokerState, Endpoint, Outage};
use crate::health::Cause;
use klamm_model::{
    Acl, BrokerId, ClusterId, DirectoryId, Incarnation, LeaderEpoch, PartitionEpoch, PartitionId,
    QuotaEntity, QuotaKind, RoleChange, ScramCredential, ScramMechanism, TokenKey, TopicId,
    TopicName,
};

/// The latest metadata version that this build supports.
pub const METADATA_VERSION: u16 = 17;
/// The first version in which brokers are fenced and partitions have epochs.
pub(super) const VERSION_OF_FENCING: u16 = 2;
const VERSION_OF_READMISSION: u16 = 3;
const VERSION_OF_UNREGISTRATION: u16 = 4;
const VERSION_OF_BROKER_CONFIGS: u16 = 5;
const VERSION_OF_ALL_TOPIC_CONFIGS: u16 = 6;
const VERSION_OF_SCHEMA_VALIDATION: u16 = 7;
/// The first version in which logs may have transactions. Earlier builds would take aborted records for committed.
pub const VERSION_OF_TRANSACTIONS: u16 = 8;
/// The first version with users and ACLs.
pub const VERSION_OF_ACCESS: u16 = 9;
/// The first version with quotas, roles and the key for tokens.
pub const VERSION_OF_QUOTAS: u16 = 10;
/// The first version with connectors. Earlier builds would let clients read and write their topics.
pub const VERSION_OF_CONNECT: u16 = 11;
/// The first version with mirror topics. Earlier builds would let clients write to them.
const VERSION_OF_MIRRORS: u16 = 11;
/// The first version in which the voters can change.
pub const VERSION_OF_VOTER_CHANGES: u16 = 12;
/// Clusters that are founded with this version or a later one balance themselves by default.
pub(super) const VERSION_OF_BALANCING: u16 = 12;
/// The first version with configs of groups, and with broker configs that override the config file.
pub(super) const VERSION_OF_DYNAMIC_DEFAULTS: u16 = 13;
/// The first version whose brokers report where their logs end.
pub const VERSION_OF_RECOVERY: u16 = 14;
/// The first version with a bucket.
pub const VERSION_OF_TIERING: u16 = 15;
/// The first version with share groups and streams groups. Earlier builds would give their names to other groups.
pub const VERSION_OF_QUEUES: u16 = 16;
/// The first version with restore points. Earlier builds would delete their objects.
pub const VERSION_OF_RESTORE_POINTS: u16 = 17;
/// Builds that support this version know slow brokers. The cluster needn't have agreed on it.
pub(super) const VERSION_OF_SLOWNESS: u16 = 17;
/// The first version in which queues hold back retention. Earlier builds would delete their records. Builds that support it also
/// count what has become of a queue's records.
pub const VERSION_OF_HOLDS: u16 = 17;

/// One change of the metadata, as decided by the controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataCommand {
    /// Sets the id of a new cluster. No effect if the cluster already has one.
    BootstrapCluster {
        /// Generated by the node that bootstraps the cluster.
        cluster_id: ClusterId,
        /// The initial metadata version of the cluster.
        metadata_version: u16,
    },
    /// Registers a broker that has started, or updates its endpoints. A new incarnation gets a new broker epoch, and
    /// the leader epoch of each partition that the broker leads is bumped: a restarted broker must never continue an
    /// epoch in which it may have lost unsynced records.
    RegisterBroker {
        /// From the broker's config file.
        id: BrokerId,
        /// A new incarnation means a restart.
        incarnation: Incarnation,
        /// One for each listener. They replace the previous endpoints.
        endpoints: Vec<Endpoint>,
        /// Kafka's `broker.rack`.
        rack: Option<String>,
        /// The state of a new incarnation. A broker that only updates its endpoints keeps its state.
        #[serde(default, skip_serializing_if = "BrokerState::is_unfenced")]
        state: BrokerState,
        /// The latest metadata version that the broker's build supports. `None` for builds that don't report it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metadata_version_max: Option<u16>,
    },
    /// Creates a topic with the given replicas. Replicas that are fenced or shutting down aren't in sync. The first of
    /// the others becomes the leader.
    CreateTopic {
        /// No effect if another topic has this name.
        name: TopicName,
        /// Generated for this topic. No later topic of the same name has it.
        id: TopicId,
        /// The replicas of each partition, by partition number, with the preferred leader first.
        partitions: Vec<Vec<BrokerId>>,
        /// Only the configs that the request sets.
        configs: BTreeMap<String, String>,
    },
    /// Deletes a topic. The image remembers its id, so that brokers may remove the topic's data.
    DeleteTopic {
        /// No effect if there is no such topic.
        id: TopicId,
    },
    /// Adds partitions to a topic, numbered from `first`.
    AddPartitions {
        /// The topic that gets the partitions.
        id: TopicId,
        /// No effect unless this is the topic's current number of partitions.
        first: i32,
        /// The replicas of each new partition, with the preferred leader first.
        partitions: Vec<Vec<BrokerId>>,
    },
    /// Changes some configs of a topic. All others stay the same.
    SetTopicConfigs {
        /// No effect if there is no such topic.
        id: TopicId,
        /// New values, by name.
        set: BTreeMap<String, String>,
        /// Names of configs that are reset to their defaults.
        removed: BTreeSet<String>,
    },
    /// Changes the leader of a partition. No effect unless the new leader epoch is higher than the partition's.
    ChangePartitionLeader {
        /// No effect if there is no such partition.
        partition: PartitionId,
        /// One of the replicas, or [`BrokerId::NONE`] for no leader.
        leader: BrokerId,
        /// The new leader epoch. It must be higher than the current one.
        leader_epoch: LeaderEpoch,
    },
    /// Allocates producer ids to a broker: from the image's next id up to `up_to`, exclusive.
    AllocateProducerIds {
        /// For information only. The image doesn't store it.
        broker: BrokerId,
        /// The broker epoch in the broker's request.
        broker_epoch: BrokerEpoch,
        /// The image's next producer id after this command.
        up_to: i64,
    },
    /// Changes the state of a broker. No effect unless the broker is registered with exactly this epoch.
    ChangeBrokerState {
        /// The broker that is fenced, unfenced, or shutting down.
        id: BrokerId,
        /// The broker epoch of the registration to change.
        epoch: BrokerEpoch,
        /// The new state.
        state: BrokerState,
        /// Why the broker is slow from now on, if it is.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        slowness: Option<Cause>,
    },
    /// Changes partitions of one topic. A single change has no effect if the partition has changed since the decision,
    /// or if the change would add a broker that is fenced or shutting down.
    ChangePartitions {
        /// No effect if there is no such topic.
        topic: TopicId,
        /// At most one for each partition. Further ones have no effect.
        changes: Vec<PartitionChange>,
    },
    /// Readmits a voter that has permanently lost its copy of the metadata. It continues with a new copy.
    ReadmitVoter {
        /// The node that lost its copy.
        voter: BrokerId,
        /// The directory id of the new copy, by which Raft identifies the voter.
        directory: DirectoryId,
    },
    /// Removes a broker's registration. No effect unless the broker is registered with exactly this epoch.
    UnregisterBroker {
        /// The broker to unregister.
        id: BrokerId,
        /// The broker epoch of the registration to remove.
        epoch: BrokerEpoch,
    },
    /// Changes the dynamic configs of one broker, or the cluster-wide defaults.
    SetBrokerConfigs {
        /// `None` for the cluster-wide defaults of all brokers.
        broker: Option<BrokerId>,
        /// New values, by name.
        set: BTreeMap<String, String>,
        /// Names of configs that are reset to their defaults.
        removed: BTreeSet<String>,
    },
    /// Upgrades the metadata version of the cluster. No effect if the cluster already has this version.
    SetMetadataVersion {
        /// No effect if it is lower than the image's version.
        version: u16,
    },
    /// Sets or replaces a credential. The first one creates the user.
    SetCredential {
        /// The user's name.
        user: String,
        /// The credentials of other mechanisms stay the same.
        mechanism: ScramMechanism,
        /// What verifies the password.
        credential: ScramCredential,
    },
    /// Deletes a credential, and with the last one the user. The user's ACLs remain.
    DeleteCredential {
        /// The user's name.
        user: String,
        /// No effect if the user has no credential for this mechanism.
        mechanism: ScramMechanism,
    },
    /// Adds an ACL.
    CreateAcl {
        /// No effect if it exists.
        acl: Acl,
    },
    /// Deletes ACLs.
    DeleteAcls {
        /// Those that don't exist are ignored.
        acls: Vec<Acl>,
    },
    /// Changes some quotas of an entity. All others stay the same.
    SetQuotas {
        /// Whose quotas change.
        entity: QuotaEntity,
        /// The new limits in thousandths. `None` removes one.
        thousandths: BTreeMap<QuotaKind, Option<u64>>,
    },
    /// Adds a member to a role, or removes one.
    ChangeRole {
        /// No effect if it is so already.
        change: RoleChange,
    },
    /// Sets the key with which the cluster signs its tokens.
    SetTokenKey {
        /// The new key.
        key: TokenKey,
        /// Without it, no effect if the cluster has a key.
        replace: bool,
    },
    /// Adds or removes one voter. Raft goes by it as soon as it is in the log, so it always takes effect.
    SetVoters {
        /// All voters from now on.
        voters: Voters,
        /// The copy of the metadata that is removed.
        retired: Option<DirectoryId>,
    },
    /// Reserves a node id, and all below it, for nodes that are about to join.
    ReserveNodeId {
        /// No effect if a higher one is reserved.
        id: BrokerId,
    },
    /// Changes some configs of a group. All others stay the same.
    SetGroupConfigs {
        /// The group needn't exist.
        group: String,
        /// New values, by name.
        set: BTreeMap<String, String>,
        /// Names of configs that are reset to their defaults.
        removed: BTreeSet<String>,
    },
    /// Changes what is known of the bucket.
    Remote(RemoteCommand),
    /// Changes some configs of a subscription to client metrics. It exists while it has any.
    SetMetricsSubscription {
        /// The subscription's name.
        name: String,
        /// New values, by name.
        set: BTreeMap<String, String>,
        /// Names of configs that are reset to their defaults.
        removed: BTreeSet<String>,
    },
}

impl MetadataCommand {
    /// The metadata version that a node must support to replay this command.
    pub fn needs(&self) -> u16 {
        match self {
            MetadataCommand::BootstrapCluster {
                metadata_version, ..
            } => *metadata_version,
            MetadataCommand::CreateTopic {
                name, id, configs, ..
            } => InternalTopic::of(name.as_str(), *id)
                .and_then(|topic| topic.metadata_version)
                .unwrap_or_else(|| version_of_configs(configs)),
            MetadataCommand::SetTopicConfigs { set, .. } => version_of_configs(set),
            MetadataCommand::RegisterBroker { .. }
            | MetadataCommand::DeleteTopic { .. }
            | MetadataCommand::AddPartitions { .. }
            | MetadataCommand::ChangePartitionLeader { .. }
            | MetadataCommand::AllocateProducerIds { .. } => 1,
            MetadataCommand::ChangeBrokerState { .. }
            | MetadataCommand::ChangePartitions { .. } => VERSION_OF_FENCING,
            MetadataCommand::ReadmitVoter { .. } => VERSION_OF_READMISSION,
            MetadataCommand::UnregisterBroker { .. } => VERSION_OF_UNREGISTRATION,
            MetadataCommand::SetGroupConfigs { set, .. }
                if set.keys().any(|name| is_newest_group_config(name)) =>
            {
                VERSION_OF_HOLDS
            }
            MetadataCommand::SetBrokerConfigs { set, .. }
            | MetadataCommand::SetGroupConfigs { set, .. }
                if set.keys().any(|name| is_newer_group_config(name)) =>
            {
                VERSION_OF_QUEUES
            }
            MetadataCommand::SetBrokerConfigs { set, .. } => version_of_broker_configs(set),
            MetadataCommand::SetGroupConfigs { .. } => VERSION_OF_DYNAMIC_DEFAULTS,
            MetadataCommand::SetMetricsSubscription { .. } => VERSION_OF_QUEUES,
            MetadataCommand::SetCredential { .. }
            | MetadataCommand::DeleteCredential { .. }
            | MetadataCommand::CreateAcl { .. }
            | MetadataCommand::DeleteAcls { .. } => VERSION_OF_ACCESS,
            MetadataCommand::SetQuotas { .. }
            | MetadataCommand::ChangeRole { .. }
            | MetadataCommand::SetTokenKey { .. } => VERSION_OF_QUOTAS,
            MetadataCommand::SetVoters { .. } | MetadataCommand::ReserveNodeId { .. } => {
                VERSION_OF_VOTER_CHANGES
            }
            MetadataCommand::Remote(command) => command.needs(),
            MetadataCommand::SetMetadataVersion { version } => *version,
        }
    }
}

fn version_of_broker_configs(configs: &BTreeMap<String, String>) -> u16 {
    let is_of_placement = |name| PLACEMENT_KEYS.iter().any(|key| key.name == name);
    match configs.keys().all(is_of_placement) {
        true => VERSION_OF_BROKER_CONFIGS,
        false
            if configs
                .iter()
                .any(|(name, value)| needs_tiering(name, value)) =>
        {
            VERSION_OF_TIERING
        }
        false if configs.contains_key(DEFAULT_REPLICATION_FACTOR) => VERSION_OF_RECOVERY,
        false => VERSION_OF_DYNAMIC_DEFAULTS,
    }
}

fn version_of_configs(configs: &BTreeMap<String, String>) -> u16 {
    let needed = configs
        .iter()
        .map(|(name, value)| version_of_config(name, value));
    needed.max().unwrap_or(1)
}

/// The metadata version that a node must support to apply this topic config.
fn version_of_config(name: &str, value: &str) -> u16 {
    if is_queue_config(name) || name == MAX_DECOMPRESSED_BYTES {
        VERSION_OF_QUEUES
    } else if needs_tiering(name, value) {
        VERSION_OF_TIERING
    } else if is_mirror_config(name) {
        VERSION_OF_MIRRORS
    } else if is_schema_config(name) {
        VERSION_OF_SCHEMA_VALIDATION
    } else if is_new_to_earlier_builds(name, value) {
        VERSION_OF_ALL_TOPIC_CONFIGS
    } else {
        1
    }
}

/// A change of one partition. Fields that are `None` stay the same. The partition epoch increases by one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionChange {
    /// The partition's number in its topic.
    pub partition: i32,
    /// The partition epoch on which the decision is based.
    pub seen: PartitionEpoch,
    /// The leader of the next leader epoch. It may be the current leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<BrokerId>,
    /// The new ISR. It may contain only replicas, and must contain the leader if there is one. Otherwise the whole
    /// change has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isr: Option<BrokerList>,
    /// Replicas that can be elected although they aren't in sync (KIP-966).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eligible_leaders: Option<BrokerList>,
    /// [`BrokerId::NONE`] while the partition has a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_known_leader: Option<BrokerId>,
    /// The new replicas, with the preferred leader first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<BrokerList>,
    /// Empty once a reassignment is complete or cancelled (KIP-455).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adding_replicas: Option<BrokerList>,
    /// Empty once a reassignment is complete or cancelled (KIP-455).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removing_replicas: Option<BrokerList>,
    /// Ignored by builds before version 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// Ignored by builds before version 17.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_pinned: Option<bool>,
}
