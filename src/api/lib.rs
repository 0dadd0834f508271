//! The handlers of all requests, one file for each API. They don't depend on the encoding.
//!
//! A handler has no state. It uses the [`ApiContext`]: the metadata, this broker's partitions, and the handles of
//! actors such as the controller.
//!
//! [`produce`] isn't asynchronous: the connection's actor stores the pending requests, and sends each partition the
//! batches of several requests in one message. All other requests are handled by [`answer`], in a task.

mod access_changes;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod add_raft_voter;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_roles;
mod alter_user_scram_credentials;
mod api_versions;
pub mod audit;
pub mod authentication;
pub mod authorization;
mod authorized_operations;
mod changes;
mod checkers;
mod config_resources;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod context;
mod create_acls;
mod create_partitions;
mod create_token;
mod create_topics;
mod current_leaders;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_acls;
mod describe_actors;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_roles;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod described_config;
mod dispatch;
mod elect_leaders;
mod end_txn;
mod explain_access;
mod features;
mod fetch;
mod fetch_sessions;
mod find_coordinator;
mod fixed_configs;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
#[cfg(feature = "chaos")]
mod inject_fault;
mod internal_topics;
mod join_group;
mod leave_group;
mod limits;
mod list_config_resources;
mod list_denials;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod lost_brokers;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod partition_name;
pub mod produce;
mod producer_ids;
mod quota_entities;
pub mod quotas;
mod raft_voters;
mod readmit_voter;
mod remove_raft_voter;
pub mod request_times;
mod revoke_tokens;
mod session;
mod sync_group;
mod temporary_ids;
mod transaction_errors;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod write_txn_markers;

pub use checkers::Checkers;
pub use context::{ApiContext, ApiSettings};
pub use create_topics::is_topic_created;
pub use dispatch::{answer, Answer};
pub use fetch_sessions::FetchSessions;
pub use internal_topics::{schemas_replication_factor, InternalTopic};
pub use producer_ids::ProducerIds;
pub use session::{ListenerSettings, Session};

use changes::{change_valid, outcome};
use fetch_sessions::ConnectionFetchSession;
use limits::{wait_time, SeenPartitions};
