//! The types that all other crates share: ids, offsets, epochs, times and error codes.
//!
//! Each is a newtype, so that an offset can't be passed as an epoch. This crate does no I/O, and uses no
//! other crate of the workspace.

/// Displays a newtype as its content.
macro_rules! display_inner {
    ($newtype:ty) => {
        impl std::fmt::Display for $newtype {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

mod acl;
mod authentication;
mod backoff;
mod collect;
mod credential;
mod error_code;
mod ids;
mod internal_topics;
mod locks;
mod mirror;
mod offset;
mod pinning;
mod plural;
mod principal;
pub mod queue;
mod quota;
mod refusal;
mod resource;
mod retention;
mod role;
mod schema_rule;
mod settings;
mod summary;
mod text;
mod time;
mod transaction;

pub use acl::{
    ACL_EVERYONE, ACL_TEXT_BYTES_MAX, ACL_WILDCARD, Acl, AclFilter, Addresses, Host, PatternFilter,
    USER_NAME_BYTES_MAX, validate_user_name,
};
pub use authentication::Authentication;
pub use backoff::Backoff;
pub use collect::Collect;
pub use credential::{SCRAM_ITERATIONS, ScramCredential, ScramMechanism, TokenKey};
pub use error_code::ErrorCode;
pub use ids::{
    BrokerId, ClusterId, DirectoryId, Incarnation, LeaderEpoch, PartitionEpoch, PartitionId,
    TopicId, TopicName, TopicPartition,
};
pub use internal_topics::{
    AUDIT_TOPIC, CONNECT_OFFSETS_TOPIC, CONNECT_TOPIC, INTERNAL_TOPIC_NAMES, KEEP_OFFSET,
    OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, SQL_PREFIX, TRANSACTIONS_TOPIC,
};
pub use locks::{lock, read_lock, write_lock};
pub use mirror::{MIRROR_CUT_OVER_CONFIG, MIRROR_SOURCE_CONFIG};
pub use offset::{Offset, TimestampedOffset};
pub use pinning::Pinning;
pub use plural::plural;
pub use principal::{Caller, Principal};
pub use quota::{QUOTA_NAME_BYTES_MAX, QUOTA_UNLIMITED, QuotaEntity, QuotaKind, quota_value};
pub use refusal::{ERROR_MESSAGE_BYTES_MAX, Refusal, cut_message};
pub use resource::{
    CLUSTER_RESOURCE_NAME, Operation, PatternType, Permission, Resource, ResourceType,
};
pub use retention::{Hold, RetentionLimits};
pub use role::{ROLE_NAME_BYTES_MAX, RoleChange, validate_role_name};
pub use schema_rule::{SchemaRule, SchemaRules, SchemaValidation, SubjectNameStrategy};
pub use settings::{
    Authorization, DirectIo, Evict, MigrationPolicy, ReplicaSelector, TimestampType,
};
pub use summary::LogSummary;
pub use text::{host_port, join, truncated};
pub use time::{Now, SettledClock, Timestamp, Uptime, millis};
pub use transaction::{Isolation, Marker, Outcome, ProducerIdentity, TransactionVersion};
