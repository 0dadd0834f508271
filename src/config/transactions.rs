//! `[transactions]`: transactions and their coordinators.

use serde::{Deserialize, Serialize};

use super::ConfigError;
use super::checks::key;
use super::groups::INTERNAL_PARTITIONS_MAX;

section! {
    /// `[transactions]`: transactions and their coordinators. The keys are Kafka's, which start with
    /// `transaction.` or `transactional.`.
    Transactions {
        /// The longest timeout that a producer may ask for.
        max_timeout_ms: i32 = 900_000,
        /// How long a transactional id is kept after its last use.
        id_expiration_ms: i32 = 604_800_000,
        /// How long a partition remembers an idempotent producer after its last batch.
        producer_id_expiration_ms: i32 = 86_400_000,
        /// The number of partitions with which `__transaction_state` is created.
        state_log_num_partitions: i32 = 50,
        /// The replication factor with which it is created, or the number of nodes if that is lower.
        state_log_replication_factor: i16 = 3,
        /// The `min.insync.replicas` with which it is created, or its replication factor if that is lower.
        state_log_min_isr: i16 = 2,
    }
}

pub(super) fn validate(transactions: &Transactions) -> Result<(), ConfigError> {
    key!(transactions.max_timeout_ms).at_least(1)?;
    key!(transactions.id_expiration_ms).at_least(1)?;
    key!(transactions.producer_id_expiration_ms).at_least(1)?;
    key!(transactions.state_log_num_partitions).between(1, INTERNAL_PARTITIONS_MAX)?;
    key!(transactions.state_log_replication_factor).at_least(1)?;
    key!(transactions.state_log_min_isr).at_least(1)
}
