//! The requests to a transaction coordinator, and its answers.

use super::{ConnectionId, TransactionMetadata, TransactionState, TransactionalId};
use crate::replica::FencingToken;
use klamm_model::{Outcome, ProducerIdentity, Refusal, TopicPartition, TransactionVersion};

/// A request to a transaction coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Answered with [`Answer::Producer`].
    Init(TransactionalId, Init),
    /// Begins a transaction unless one is open. Answered with [`Answer::Verified`].
    AddPartitions(TransactionalId, AddPartitions),
    /// Asks whether the producer's open transaction has the partition. Answered with [`Answer::Verified`].
    Verify(TransactionalId, ProducerIdentity, TopicPartition),
    /// Answered with [`Answer::Producer`].
    End(TransactionalId, End),
    /// A producer whose id ends with its connection is gone. Aborts whichever transaction is open, refuses the
    /// producer's late requests for another, and lets the id expire soon.
    /// Answered with [`Answer::Done`].
    Disconnect(TransactionalId),
    /// Answered with [`Answer::Described`].
    Describe(TransactionalId),
    /// Answered with [`Answer::Listed`].
    List,
    /// Keeps new commits back. Answered with [`Answer::Done`] when all commits that are under way have their markers.
    Hold {
        /// Identifies the hold.
        number: u64,
        /// After this time it ends by itself.
        ms: i64,
    },
    /// Ends a hold. Answered with [`Answer::Done`] if that has lasted until now.
    Release(u64),
}

impl Request {
    /// `None` for a request about all ids.
    pub fn transactional_id(&self) -> Option<&TransactionalId> {
        match self {
            Request::Init(id, _)
            | Request::AddPartitions(id, _)
            | Request::Verify(id, ..)
            | Request::End(id, _)
            | Request::Disconnect(id)
            | Request::Describe(id) => Some(id),
            Request::List | Request::Hold { .. } | Request::Release(_) => None,
        }
    }
}

/// InitProducerId: fences all earlier producers of the id, and aborts their transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Init {
    /// After this time an open transaction is aborted.
    pub timeout_ms: i32,
    /// The identity of a producer that only asks for a new epoch (KIP-360). `None` for a new producer.
    pub current: Option<ProducerIdentity>,
    /// Used if the transactional id is new, or its epochs are used up.
    pub unused_producer_id: i64,
}

/// AddPartitionsToTxn, AddOffsetsToTxn, or a partition's leader on behalf of a producer (KIP-890).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddPartitions {
    /// The transaction's producer.
    pub producer: ProducerIdentity,
    /// They may be in the transaction already.
    pub partitions: Vec<TopicPartition>,
    /// The producer's connection. `None` for a partition's leader.
    pub connection: Option<ConnectionId>,
}

/// EndTxn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// The transaction's producer.
    pub producer: ProducerIdentity,
    /// What the producer asks for.
    pub outcome: Outcome,
    /// The protocol of the request.
    pub version: TransactionVersion,
    /// Needed if the producer's epoch is [`EPOCH_MAX`](super::EPOCH_MAX).
    pub unused_producer_id: Option<i64>,
    /// The producer's connection.
    pub connection: ConnectionId,
    /// Whether the client is known to send the request again after CONCURRENT_TRANSACTIONS.
    pub client_retries: bool,
}

/// The answer to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The identity for the producer's next transaction.
    Producer(ProducerIdentity),
    /// The partitions are in the open transaction, and that is committed.
    Verified(FencingToken),
    /// The request is carried out.
    Done,
    /// `None` for an unknown id.
    Described(Option<Box<TransactionMetadata>>),
    /// All ids, in no order.
    Listed(Vec<Listed>),
    /// Nothing has changed.
    Refused(Refusal),
}

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The producer's `transactional.id`.
    pub transactional_id: TransactionalId,
    /// Its current producer id.
    pub producer_id: i64,
    /// The state of its latest transaction.
    pub state: TransactionState,
    /// For how long that has been running. `None` if it is complete.
    pub running_ms: Option<i64>,
}
