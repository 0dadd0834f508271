//! `[transactions]`: transactions and their coordinators.

use serde::{Deserialize, Serialize};

use super::checks::{at_least, at_most};
use super::groups::INTERNAL_PARTITIONS_MAX;
use super::ConfigError;

section! {
    /// `[transactions]`: transactions and their coordinators. The keys are Kafka's, which start with
    /// `transaction.` or `transactional.`.
    Transactions {
        /// The longest timeout that a producer may ask for.
        max_timeout_ms: i32 = 900_000,
        /// How long a transactional id is kept after its last use.
        id_expiration_ms: i32 = 604_800_000,
        /// The number of partitions with which `__transaction_state` is created.
        state_log_num_partitions: i32 = 50,
        /// The replication factor with which it is created, or the number of nodes if that is lower.
        state_log_replication_factor: i16 = 3,
        /// The `min.insync.replicas` with which it is created, or its replication factor if that is lower.
        state_log_min_isr: i16 = 2,
    }
}

pub(super) fn validate(it: &Transactions) -> Result<(), ConfigError> {
    at_least("transactions.max_timeout_ms", it.max_timeout_ms, 1)?;
    at_least("transactions.id_expiration_ms", it.id_expiration_ms, 1)?;
    let key = "transactions.state_log_num_partitions";
    at_least(key, it.state_log_num_partitions, 1)?;
    at_most(key, it.state_log_num_partitions, INTERNAL_PARTITIONS_MAX)?;
    let key = "transactions.state_log_replication_factor";
    at_least(key, it.state_log_replication_factor, 1)?;
    at_least("transactions.state_log_min_isr", it.state_log_min_isr, 1)
}
