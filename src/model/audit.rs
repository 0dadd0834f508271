//! What brokers and tools share of the audit.

/// The topic to which brokers write their audit events, each as a JSON record.
pub const AUDIT_TOPIC: &str = "__klamm_audit";
