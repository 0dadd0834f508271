//! The types that all other crates share: ids, offsets, epochs, timestamps and error codes.
//!
//! Each is a newtype, so that an offset can't be passed as an epoch. This crate does no I/O, and uses no
//! other crate of the workspace.

mod error_code;
mod ids;
mod offset;
mod refusal;
mod schema_rule;
mod settings;
mod transaction;

pub use error_code::ErrorCode;
pub use ids::{
    BrokerId, ClusterId, DirectoryId, Incarnation, LeaderEpoch, PartitionEpoch, PartitionId,
    TopicId, TopicName, TopicPartition,
};
pub use offset::{Offset, Timestamp};
pub use refusal::{cut_message, Refusal, ERROR_MESSAGE_BYTES_MAX};
pub use schema_rule::{SchemaRule, SchemaRules, SchemaValidation, SubjectNameStrategy};
pub use settings::{MigrationPolicy, ReplicaSelector, TimestampType};
pub use transaction::{Isolation, Marker, Outcome, ProducerIdentity, TransactionVersion};
