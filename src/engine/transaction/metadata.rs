//! What is stored of a transactional id, and how it changes.

use std::collections::BTreeSet;

use klamm_model::{Outcome, ProducerIdentity, Timestamp, TopicPartition, TransactionVersion};

/// The last epoch that a producer gets. The one above it is left for the markers that fence this one.
pub const EPOCH_MAX: i16 = i16::MAX - 1;

/// The state of an id's latest transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    /// The producer hasn't begun one yet.
    Empty,
    /// It takes partitions and records.
    Ongoing,
    /// Its outcome is decided, and markers may be missing.
    Prepare(Outcome),
    /// All its markers are committed.
    Complete(Outcome),
}

impl TransactionState {
    /// In the order of their numbers in Kafka's records.
    pub const ALL: [TransactionState; 6] = [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::Prepare(Outcome::Commit),
        TransactionState::Prepare(Outcome::Abort),
        TransactionState::Complete(Outcome::Commit),
        TransactionState::Complete(Outcome::Abort),
    ];

    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            TransactionState::Empty => "Empty",
            TransactionState::Ongoing => "Ongoing",
            TransactionState::Prepare(Outcome::Commit) => "PrepareCommit",
            TransactionState::Prepare(Outcome::Abort) => "PrepareAbort",
            TransactionState::Complete(Outcome::Commit) => "CompleteCommit",
            TransactionState::Complete(Outcome::Abort) => "CompleteAbort",
        }
    }

    /// Whether some partition may have an open transaction.
    pub fn is_running(self) -> bool {
        matches!(
            self,
            TransactionState::Ongoing | TransactionState::Prepare(_)
        )
    }

    /// `None` until it is decided.
    pub fn outcome(self) -> Option<Outcome> {
        match self {
            TransactionState::Prepare(outcome) | TransactionState::Complete(outcome) => {
                Some(outcome)
            }
            TransactionState::Empty | TransactionState::Ongoing => None,
        }
    }
}

/// The identity that the current producer had before. It may not have learnt the new one yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Predecessor {
    /// The earlier producer id and epoch.
    pub producer: ProducerIdentity,
    /// Why it was replaced.
    pub replaced: Replaced,
}

/// Why a producer's identity was replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replaced {
    /// The producer ended its transaction (KIP-890).
    ByEnd,
    /// The producer asked for a new epoch (KIP-360).
    ByInit,
    /// Its transaction timed out.
    ByTimeout,
    /// Its connection was closed.
    ByDisconnect,
}

/// The state of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionMetadata {
    /// While the state is `Prepare`, the identity in the markers.
    pub producer: ProducerIdentity,
    /// The producer id after the markers, if the epochs of this one are used up.
    pub next_producer_id: Option<i64>,
    /// `None` once the producer has used its new identity, and if a new producer has taken over the id.
    pub predecessor: Option<Predecessor>,
    /// After this time an open transaction is aborted.
    pub timeout_ms: i32,
    /// Of the latest transaction.
    pub state: TransactionState,
    /// The second if the latest transaction was ended with a new epoch, as it also is when the coordinator aborts.
    pub version: TransactionVersion,
    /// Empty unless a transaction is running.
    pub partitions: BTreeSet<TopicPartition>,
    /// When the latest transaction began; -1 if there is none.
    pub started: Timestamp,
    /// The time of the last change.
    pub updated: Timestamp,
}

impl TransactionMetadata {
    /// The state after InitProducerId. `previous` is the identity with which the producer has asked.
    pub(super) fn initialized(
        producer: ProducerIdentity,
        previous: Option<ProducerIdentity>,
        timeout_ms: i32,
    ) -> TransactionMetadata {
        TransactionMetadata {
            producer,
            next_producer_id: None,
            predecessor: previous.map(|producer| Predecessor {
                producer,
                replaced: Replaced::ByInit,
            }),
            timeout_ms,
            state: TransactionState::Empty,
            version: TransactionVersion::V1,
            partitions: BTreeSet::new(),
            started: Timestamp::NONE,
            updated: Timestamp::NONE,
        }
    }

    /// The identity with which the producer goes on.
    pub fn current(&self) -> ProducerIdentity {
        match self.next_producer_id {
            Some(id) => ProducerIdentity { id, epoch: 0 },
            None => self.producer,
        }
    }

    /// Whether a producer may use this identity.
    pub(super) fn is_current(&self, producer: ProducerIdentity) -> bool {
        producer == self.current() && producer.epoch <= EPOCH_MAX
    }

    /// Why this identity was replaced, if it is the predecessor.
    pub(super) fn replaced(&self, producer: ProducerIdentity) -> Option<Replaced> {
        let predecessor = self.predecessor.filter(|it| it.producer == producer);
        predecessor.map(|it| it.replaced)
    }

    /// Whether the latest transaction was aborted because of its timeout.
    pub fn has_timed_out(&self) -> bool {
        (self.predecessor).is_some_and(|it| it.replaced == Replaced::ByTimeout)
    }

    /// Adds partitions, and begins a transaction unless one is open.
    pub(super) fn add(&mut self, partitions: &[TopicPartition], now: Timestamp) {
        if self.state != TransactionState::Ongoing {
            self.state = TransactionState::Ongoing;
            self.started = now;
            self.predecessor = None;
        }
        self.partitions.extend(partitions.iter().cloned());
    }

    /// Decides the outcome, and keeps the epoch.
    pub(super) fn prepared(&self, outcome: Outcome) -> TransactionMetadata {
        TransactionMetadata {
            state: TransactionState::Prepare(outcome),
            version: TransactionVersion::V1,
            ..self.clone()
        }
    }

    /// Decides the outcome with the next epoch, which fences all late requests of the transaction. With `replaced`,
    /// the same producer may go on.
    pub(super) fn prepared_with_next_epoch(
        &self,
        outcome: Outcome,
        replaced: Option<Replaced>,
    ) -> TransactionMetadata {
        let producer = self.producer;
        TransactionMetadata {
            producer: ProducerIdentity {
                epoch: producer.epoch.saturating_add(1),
                ..producer
            },
            predecessor: replaced.map(|replaced| Predecessor { producer, replaced }),
            version: TransactionVersion::V2,
            ..self.prepared(outcome)
        }
    }

    /// All markers are committed.
    pub(super) fn complete(&mut self) {
        if let TransactionState::Prepare(outcome) = self.state {
            self.state = TransactionState::Complete(outcome);
            self.producer = self.current();
            self.next_producer_id = None;
            self.partitions.clear();
        }
    }
}
