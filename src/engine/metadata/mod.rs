//! The cluster metadata: brokers, topics, partition leaders, users, ACLs and quotas.
//!
//! The module has two halves. Only commands pass between them:
//!
//! - *Decisions* ([`change`], which covers [`create_topics`], [`delete_topics`], [`create_partitions`],
//!   [`alter_configs`], [`broker_configs`], [`register_broker`], [`change_leader`], [`producer_ids`] and others) take
//!   an image and a request. They return the [`MetadataCommand`]s that carry out the request, or a [`Refusal`] with
//!   Kafka's error code.
//! - *Replay* ([`MetadataImage::replay`]) applies a committed command to the image. It can't fail and depends only on
//!   the image and the command, so all nodes that replay the same commands have the same image.
//!
//! The controller serialises requests (decide, propose, respond), so no other decision can interleave with one.

pub use klamm_model::Refusal;

// For programs written against 0.2.0.
#[doc(hidden)]
pub use klamm_model::SCHEMAS_TOPIC;

pub mod alter_acls;
pub mod alter_configs;
pub mod alter_credentials;
pub mod alter_partition;
pub mod alter_quotas;
pub mod alter_roles;
mod broker_catalogue;
pub mod broker_configs;
mod broker_defaults;
mod broker_list;
pub mod change;
pub mod change_batch;
pub mod change_leader;
pub mod client_metrics;
mod command;
mod config_catalogue;
mod config_entry;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_topics;
pub mod elect_leaders;
mod election;
pub mod fence_broker;
pub mod give_up_log;
pub mod group_configs;
mod image;
pub mod internal_topics;
mod limits;
pub mod metadata_version;
mod mirror_configs;
mod narration;
pub mod node_ids;
mod partition;
mod partition_list;
pub(crate) mod placement;
pub mod producer_ids;
mod proposal;
mod protection;
pub mod readmit_voter;
pub mod reassign;
pub mod recover;
pub mod recover_partition;
pub mod register_broker;
pub mod remote;
mod replay;
mod replay_access;
pub mod restore;
mod schema_configs;
mod share_catalogue;
mod share_config;
mod slowness;
mod streams_config;
mod sweep;
pub mod throttles;
mod tier_configs;
mod token_key;
mod topic_config;
mod topics;
pub mod unregister_broker;
mod valid_value;
pub mod voters;

#[cfg(test)]
mod tests;

pub use broker_catalogue::BROKER_CONFIG_KEYS;
pub use broker_defaults::BrokerDefaults;
pub use broker_list::BrokerList;
pub use command::{
    METADATA_VERSION, MetadataCommand, PartitionChange, VERSION_OF_ACCESS, VERSION_OF_CONNECT,
    VERSION_OF_HOLDS, VERSION_OF_QUEUES, VERSION_OF_QUOTAS, VERSION_OF_RECOVERY,
    VERSION_OF_RESTORE_POINTS, VERSION_OF_TIERING, VERSION_OF_TRANSACTIONS,
    VERSION_OF_VOTER_CHANGES,
};
pub use config_catalogue::{ConfigKey, TOPIC_CONFIG_KEYS};
pub use config_entry::{ConfigEntry, ConfigOrigin, ConfigSynonym};
pub use image::{Broker, BrokerEpoch, BrokerState, Endpoint, MetadataImage, NODE_LISTENER};
pub use limits::MetadataLimits;
pub use mirror_configs::mirror_source;
pub use narration::narrate;
pub use partition::{Outage, Partition};
pub use partition_list::PartitionList;
pub use proposal::{Proposal, ProposalId, Replayed, SessionId};
pub use share_config::{OffsetReset, ShareConfig};
pub use streams_config::StreamsConfig;
pub use sweep::CHANGES_PER_PROPOSAL_MAX;
pub use tier_configs::TierConfig;
pub use topic_config::{CleanupPolicy, Compression, TimestampType, TopicConfig};
pub(crate) use topics::partition_ids_of;
pub use topics::{ReplicaCounts, Topic, TopicDelta};
pub use valid_value::ConfigKind;
