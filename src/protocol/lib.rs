//! The messages between clients and brokers, and between brokers ([`peer`]).
//!
//! Each API has a file with its request and response, which have Kafka's names and fields. serde
//! encodes them in MessagePack, as arrays of the fields in the order of the struct. [`Api`] connects
//! the pair to its key; dispatch and ApiVersions both come from the list in [`mod@api`].
//! `docs/PROTOCOL.md` describes the protocol for authors of clients.

mod acl_fields;
pub mod api;
pub mod codec;
mod deserializer;
pub mod encoding;
pub mod frame;
pub mod kafka;
mod opaque;
pub mod peer;
mod pieces;
mod receive;
mod records;
pub mod sasl;
pub mod scan;
mod sink;

pub mod act_as;
pub mod add_offsets_to_txn;
pub mod add_partitions_to_txn;
pub mod add_raft_voter;
pub mod alter_client_quotas;
pub mod alter_configs;
pub mod alter_partition_reassignments;
pub mod alter_replica_log_dirs;
pub mod alter_roles;
pub mod alter_user_scram_credentials;
pub mod api_versions;
pub mod consumer_group_describe;
pub mod consumer_group_heartbeat;
pub mod create_acls;
pub mod create_partitions;
pub mod create_token;
pub mod create_topics;
pub mod delete_acls;
pub mod delete_groups;
pub mod delete_records;
pub mod delete_topics;
pub mod describe_acls;
pub mod describe_actors;
pub mod describe_balance;
pub mod describe_client_quotas;
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_group_history;
pub mod describe_groups;
pub mod describe_history;
pub mod describe_integrity;
pub mod describe_log_dirs;
pub mod describe_producers;
pub mod describe_quorum;
pub mod describe_roles;
pub mod describe_topic_partitions;
pub mod describe_traces;
pub mod describe_transactions;
pub mod describe_usage;
pub mod describe_user_scram_credentials;
pub mod elect_leaders;
pub mod end_txn;
pub mod explain_access;
pub mod fetch;
pub mod find_coordinator;
pub mod heartbeat;
pub mod incremental_alter_configs;
pub mod init_producer_id;
pub mod inspect_actors;
pub mod join_group;
pub mod leader;
pub mod leave_group;
pub mod list_config_resources;
pub mod list_denials;
pub mod list_groups;
pub mod list_lags;
pub mod list_offsets;
pub mod list_partition_reassignments;
pub mod list_transactions;
pub mod metadata;
pub mod offset_commit;
pub mod offset_delete;
pub mod offset_fetch;
pub mod offset_for_leader_epoch;
pub mod produce;
pub mod readmit_voter;
pub mod remove_raft_voter;
pub mod revoke_tokens;
pub mod sasl_authenticate;
pub mod sasl_handshake;
pub mod sync_group;
pub mod txn_offset_commit;
pub mod unregister_broker;
pub mod update_features;
pub mod verify_log;
pub mod write_txn_markers;

#[cfg(feature = "chaos")]
pub mod inject_fault;

#[cfg(test)]
mod arbitrary;
#[cfg(test)]
mod tests;

pub use api::{Api, ApiKey, Request, Response};
pub use codec::{
    decode_request, decode_response, encode_error, encode_request, encode_response,
    response_correlation_id, Answer, DecodeError, EncodeError, ErrorResponse, RequestError,
    RequestHeader,
};
pub use encoding::{Decoded, Encoding, Envelope, Refused};
pub use frame::{
    split_frame, FrameError, Segments, ANSWER_BYTES_MAX, FRAME_BYTES_MAX, FRAME_BYTES_MAX_INITIAL,
};
pub use opaque::Opaque;
pub use pieces::Pieces;
pub use receive::try_receive;
pub use records::Records;
