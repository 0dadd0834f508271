//! The terms of transactions (KIP-98, KIP-890) that logs, coordinators and clients share.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A producer id with one of its epochs. A later epoch fences all earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProducerIdentity {
    /// Assigned by InitProducerId, and used only once in a cluster.
    pub id: i64,
    /// From 0.
    pub epoch: i16,
}

impl ProducerIdentity {
    /// "No producer", as Kafka writes it.
    pub const NONE: ProducerIdentity = ProducerIdentity { id: -1, epoch: -1 };
}

impl fmt::Display for ProducerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "producer {} in epoch {}", self.id, self.epoch)
    }
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// Readers of committed records skip its records.
    Abort,
    /// Its records count.
    Commit,
}

impl Outcome {
    /// From the field `committed` of Kafka's requests.
    pub fn from_committed(committed: bool) -> Outcome {
        match committed {
            true => Outcome::Commit,
            false => Outcome::Abort,
        }
    }
}

/// The protocol of a transaction: Kafka's feature `transaction.version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TransactionVersion {
    /// The producer adds partitions itself, and keeps its epoch from one transaction to the next (KIP-98).
    V1,
    /// The broker adds partitions, and each transaction ends with a new epoch (KIP-890).
    V2,
}

/// The control record that ends a producer's transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Marker {
    /// The epoch is above the transaction's if the producer is fenced, and always in [`TransactionVersion::V2`].
    pub producer: ProducerIdentity,
    /// The same in all partitions of the transaction.
    pub outcome: Outcome,
    /// The leader epoch of the coordinator's partition of `__transaction_state`.
    pub coordinator_epoch: i32,
}

/// Which records a consumer reads: Kafka's `isolation.level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Isolation {
    /// All up to the high watermark, including those of open and aborted transactions.
    ReadUncommitted,
    /// Those up to the last stable offset, except those of aborted transactions.
    ReadCommitted,
}

impl Isolation {
    /// The level with this number on the wire, if there is one.
    pub fn from_code(code: i8) -> Option<Isolation> {
        match code {
            0 => Some(Isolation::ReadUncommitted),
            1 => Some(Isolation::ReadCommitted),
            _ => None,
        }
    }

    /// The number on the wire.
    pub fn code(self) -> i8 {
        match self {
            Isolation::ReadUncommitted => 0,
            Isolation::ReadCommitted => 1,
        }
    }
}
