//! Why an application can't start or continue.

use klamm_client::{ClientError, ProduceError, TransactionError};
use klamm_model::Offset;

pub(crate) type Result<T = (), E = Error> = std::result::Result<T, E>;

/// Why an application can't start or continue. Its committed results stay valid.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The topology, the config and the cluster's topics don't fit together.
    #[error("{0}")]
    Invalid(String),
    /// An input record can't be processed, and there is no [topic for dead letters](crate::Config::dead_letters).
    #[error(
        "can't process offset {offset} of {topic}-{partition}: {reason} (Config::dead_letters sets such records aside)"
    )]
    Malformed {
        /// The record's topic.
        topic: String,
        /// Its partition.
        partition: i32,
        /// Its offset.
        offset: Offset,
        /// What is wrong with it.
        reason: String,
    },
    /// A result can't be encoded, or stored data doesn't have the topology's types.
    #[error("{0}")]
    Data(String),
    /// The state directory can't be read or written.
    #[error("{0}")]
    Disk(String),
    /// Something that the application needs is unavailable for now. An instance keeps trying.
    #[error("{0}")]
    Unavailable(String),
    /// A request has failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A record wasn't delivered.
    #[error(transparent)]
    Produce(#[from] ProduceError),
    /// A transaction wasn't committed.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    /// A function of the application has panicked. The panic hook has reported where.
    #[error("the instance has panicked")]
    Panicked,
    /// The instance was queried after it had stopped, or its Tokio runtime has shut down.
    #[error("the instance has stopped")]
    Stopped,
}

impl Error {
    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            Error::Unavailable(_) => true,
            Error::Client(error) => error.is_retriable(),
            // Each attempt has a new producer.
            Error::Produce(ProduceError::Fatal { .. }) => true,
            Error::Transaction(TransactionError::Fenced { .. }) => true,
            Error::Produce(error) => error.is_retriable(),
            Error::Transaction(error) => error.is_retriable(),
            _ => false,
        }
    }
}
