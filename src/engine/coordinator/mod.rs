//! The interface between a coordinator's core and the runtime that hosts it.
//!
//! A coordinator keeps its state in one partition of an internal topic, and leads that partition. Its core makes the
//! decisions: it receives events and returns [`Effect`]s. To change its state, the core writes a record, and applies
//! the change only when the record is committed ([`Core::replay`]). The partition's next leader restores the state in
//! the same way. An answer that depends on a record waits for it: the core passes the answer along as the purpose of
//! the write, and gets it back when the record is committed or can't be written.
//!
//! The runtime (`actors::coordinator`) appends records, waits for the commit, keeps the time and delivers the answers.
//! There are three cores: groups ([`super::group`]), transactions ([`super::transaction`]) and the state of share groups
//! ([`super::share`]).

mod location;

use std::fmt::Debug;
use std::sync::Arc;

use klamm_model::{
    ErrorCode, LeaderEpoch, Marker, Now, Offset, Outcome, ProducerIdentity, TopicPartition,
    TransactionVersion, Uptime,
};

pub use location::{Location, partition_of};

/// An action for the runtime: answer a request, or write records. Effects are carried out in order.
#[derive(Debug, PartialEq)]
pub enum Effect<T, A, R, P> {
    /// Answer a request. Everything that the answer depends on is committed.
    Answer {
        /// The ticket that came with the request.
        to: T,
        /// The answer for the request's sender.
        answer: A,
    },
    /// Append these records as one batch. When it is committed, replay each record and call [`Core::written`]. If
    /// nothing was appended, only call [`Core::written`].
    Write {
        /// In the order in which they are replayed.
        records: Vec<R>,
        /// Passed back to [`Core::written`].
        purpose: P,
    },
    /// The same as a part of a producer's transaction. The records are replayed by [`Core::replay_pending`]. They are
    /// only appended when the transaction's coordinator has confirmed the transaction, so later writes may overtake
    /// them.
    WriteInTransaction {
        /// In the order in which they are replayed.
        records: Vec<R>,
        /// The transaction that they belong to.
        transaction: Transaction,
        /// Passed back to [`Core::written`].
        purpose: P,
    },
    /// Append a marker to other partitions, wherever their leaders are. Try until it is committed in all that exist,
    /// then call [`Core::written`].
    WriteMarkers {
        /// The marker and its partitions.
        markers: Markers,
        /// Passed back to [`Core::written`].
        purpose: P,
    },
}

/// The markers that end one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    /// For the log.
    pub transactional_id: Arc<str>,
    /// Whether the coordinator has aborted the transaction because of its timeout.
    pub has_timed_out: bool,
    /// The same in all partitions.
    pub marker: Marker,
    /// The protocol by which the transaction was ended.
    pub version: TransactionVersion,
    /// The coordinator's position when it had decided: see [`crate::replica::FencingToken`].
    pub position: Offset,
    /// The partitions of the transaction.
    pub partitions: Vec<TopicPartition>,
}

/// A coordinator's own partition when it has loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadedPartition {
    /// The coordinator ends with this leader epoch.
    pub epoch: LeaderEpoch,
    /// The offset of the next record.
    pub end: Offset,
    /// The largest batch that can be written.
    pub batch_bytes_max: usize,
}

/// A producer's current transaction, as its requests name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The producer's `transactional.id`.
    pub transactional_id: Arc<str>,
    /// Its producer id and epoch.
    pub producer: ProducerIdentity,
    /// The protocol of the request.
    pub version: TransactionVersion,
}

/// The effects of one core.
pub type EffectOf<C> =
    Effect<<C as Core>::Ticket, <C as Core>::Answer, <C as Core>::Record, <C as Core>::Purpose>;

/// A coordinator's decisions.
pub trait Core: Sized {
    /// A request from a client, or from another part of the broker.
    type Request: Send + 'static;
    /// The answer to any kind of request.
    type Answer: Send + 'static;
    /// Identifies the request to answer. If it is dropped without an answer, the sender learns that the coordinator is
    /// gone.
    type Ticket: Send + 'static;
    /// A change of the state, as stored in the partition.
    type Record: Record + Unpin;
    /// The purpose of a write.
    type Purpose: Send + Unpin + 'static;

    /// Applies a committed record. Applying the same record again changes nothing.
    fn replay(&mut self, record: &Self::Record);

    /// Takes note of a committed record of an open transaction. It counts only if the transaction commits.
    fn replay_pending(&mut self, _producer_id: i64, _record: &Self::Record) {}

    /// Applies a committed marker, which ends the producer's transaction if it has one.
    fn replay_marker(&mut self, _producer_id: i64, _outcome: Outcome) {}

    /// Called before [`Core::loaded`].
    fn set_partition(&mut self, _partition: LoadedPartition) {}

    /// The largest batch that can be written from now on: the topic's `max.message.bytes`, which may change at any time.
    fn set_batch_bytes_max(&mut self, _bytes: usize) {}

    /// All existing records have been replayed: from now on the core makes decisions.
    fn loaded(&mut self, now: Now) -> Vec<EffectOf<Self>>;

    /// Decides a request. The answer is one of the returned effects, or of those that a later call returns.
    fn handle(&mut self, now: Now, request: Self::Request, to: Self::Ticket)
    -> Vec<EffectOf<Self>>;

    /// The write's records are committed and replayed, or nothing was appended, for the reason in the error.
    fn written(
        &mut self,
        now: Now,
        purpose: Self::Purpose,
        written: Result<(), ErrorCode>,
    ) -> Vec<EffectOf<Self>>;

    /// When to call [`Core::tick`], if at all.
    fn next_tick(&self) -> Option<Uptime>;

    /// The time of [`Core::next_tick`] has come: handles what is due, such as members whose sessions have expired.
    fn tick(&mut self, now: Now) -> Vec<EffectOf<Self>>;

    /// How much state the core holds, by name.
    fn gauges(&self) -> Vec<(&'static str, i64)>;
}

/// A record of a coordinator's topic.
pub trait Record: Sized + Debug + Send + 'static {
    /// The record's key. Compaction keeps the last record of each key.
    fn key(&self) -> Vec<u8>;

    /// The record's value; `None` for a tombstone.
    fn value(&self) -> Option<Vec<u8>>;

    /// Returns `None` for a kind that this build doesn't know, since a later build may have written it. The error
    /// describes in one line what is wrong with a record of a known kind.
    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, String>;
}
