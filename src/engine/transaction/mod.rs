//! The transaction coordinator (KIP-98, KIP-890): the transactional ids of one partition of `__transaction_state`.
//!
//! A transaction is a two-phase commit. While it is `Ongoing`, the coordinator records each partition before that
//! partition accepts a batch. The record `PrepareCommit` or `PrepareAbort` decides the outcome, and the producer is
//! answered. Then markers are written to all partitions, by this coordinator or the next one, and the transaction is
//! complete.
//!
//! An id has at most one write under way. A request that comes too early waits, and is decided as soon as the write or
//! the markers are committed. The record of a complete transaction is written a moment later, and not at all if the
//! next transaction begins before: after a failover the markers are simply written again.
//!
//! | File | Contents |
//! |---|---|
//! | `messages` | requests and answers |
//! | `metadata` | what is stored of an id, and its transitions |
//! | `decide` | the answer to each request in each state |
//! | `entry` | an id with its waiting requests, writes and deadlines |
//! | `connections` | recognises an EndTxn that was delayed on an abandoned connection |
//! | `hold` | keeps commits back while a restore point is taken |
//! | `shard` | all ids of the partition: timers, expiry, the interface to the runtime |
//! | `records` | Kafka's format of `__transaction_state` |
//!
//! [ADR 0034](../../../docs/internals/adr/0034-transactions.md) has the reasons.

mod connections;
mod decide;
mod entry;
mod hold;
mod messages;
mod metadata;
mod records;
mod shard;

#[cfg(test)]
mod tests;

pub use connections::ConnectionId;
pub use messages::{AddPartitions, Answer, End, Init, Listed, Request};
pub use metadata::{EPOCH_MAX, Predecessor, Replaced, TransactionMetadata, TransactionState};
pub use records::TransactionRecord;
pub use shard::{Purpose, TransactionShard};

// For programs written against 0.2.0.
#[doc(hidden)]
pub use klamm_model::TRANSACTIONS_TOPIC;

/// A producer's `transactional.id`.
pub type TransactionalId = std::sync::Arc<str>;

/// The maximum length of a transactional id, in bytes.
pub const ID_BYTES_MAX: usize = 1_024;
/// The most ids of one partition of `__transaction_state`. Beyond it, the one that has been idle for longest is removed.
pub const IDS_MAX: usize = 20_000;
/// The most partitions in one transaction.
pub const PARTITIONS_MAX: usize = 10_000;
/// How long a request waits for an earlier write or transaction before it gets CONCURRENT_TRANSACTIONS.
pub const WAIT_MS_MAX: i64 = 500;

/// The settings of transaction coordinators. The comments give Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionSettings {
    /// `transaction.max.timeout.ms`
    pub max_timeout_ms: i32,
    /// `transactional.id.expiration.ms`
    pub id_expiration_ms: i64,
}
