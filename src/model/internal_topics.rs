//! The names of the internal topics that clients and tools know too. Brokers declare the topics in
//! `engine::metadata::internal_topics`.

/// The topic of consumer groups and committed offsets, as in Kafka.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic of the transaction coordinators, as in Kafka.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The topic in which share groups keep the states of their records, as in Kafka.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";
/// The topic of the schema registry, as Confluent names it.
pub const SCHEMAS_TOPIC: &str = "_schemas";
/// The topic to which brokers write their audit events, each as a JSON record.
pub const AUDIT_TOPIC: &str = "__klamm_audit";
/// The topic with the configs of connectors, and the places and states of their tasks.
pub const CONNECT_TOPIC: &str = "_klamm_connect";
/// The topic with the offsets of source connectors.
pub const CONNECT_OFFSETS_TOPIC: &str = "_klamm_connect_offsets";
/// The names of all internal topics.
pub const INTERNAL_TOPIC_NAMES: [&str; 7] = [
    OFFSETS_TOPIC,
    TRANSACTIONS_TOPIC,
    SHARE_STATE_TOPIC,
    SCHEMAS_TOPIC,
    AUDIT_TOPIC,
    CONNECT_TOPIC,
    CONNECT_OFFSETS_TOPIC,
];
/// What the topics and groups of continuous queries begin with. [`Principal::sql_prefix`](crate::Principal::sql_prefix) adds
/// their owner.
pub const SQL_PREFIX: &str = "_klamm-sql.";

/// An offset that is committed with this metadata stays in [`OFFSETS_TOPIC`] until its group or its topic is deleted.
pub const KEEP_OFFSET: &str = "klamm.keep";
