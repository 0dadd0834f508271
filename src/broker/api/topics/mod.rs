//! Creating, deleting and describing topics.

pub mod audit_topic;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_topics;
pub mod describe_topic_partitions;
pub mod metadata;
mod private_topics;
