//! Why a transaction failed, and what has become of it.

use std::time::Duration;

use thiserror::Error;

use crate::{ClientError, ProduceError};
use klamm_model::ErrorCode;

/// Why a transaction didn't begin, or wasn't committed. Its records and offsets can take effect only after
/// [`TransactionError::OutcomeUnknown`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// The call or the config is invalid, or the coordinator can't be reached.
    #[error("can't begin a transaction: {0}")]
    NotBegun(ClientError),
    /// A record wasn't delivered, or may not have been.
    #[error("the transaction was aborted because a record wasn't delivered: {0}")]
    SendFailed(ProduceError),
    /// The group's coordinator didn't accept the offsets, or may not have.
    #[error("the transaction was aborted because its offsets weren't accepted: {0}")]
    OffsetsFailed(ClientError),
    /// The coordinator has aborted the transaction at its timeout. The producer can begin another one.
    #[error("the transaction was aborted because it exceeded its timeout of {timeout:?}")]
    TimedOut {
        /// The producer's [`TransactionConfig::timeout`](crate::TransactionConfig::timeout).
        timeout: Duration,
    },
    /// A newer producer has the transactional id, or `klamm txn abort` has taken it. This producer can't begin another
    /// transaction.
    #[error(
        "the producer was fenced and its transaction aborted: a newer producer or an administrator took over the transactional id {transactional_id}"
    )]
    Fenced {
        /// The producer's name.
        transactional_id: String,
    },
    /// The transaction was aborted for another reason, for example because a producer without a name lost its connection
    /// to the coordinator. The producer can begin another one.
    #[error("the transaction was aborted: {reason}")]
    Aborted {
        /// What happened.
        reason: String,
    },
    /// The commit was sent, but no response reported its outcome. The transaction is committed or aborted as a whole,
    /// at its timeout at the latest; the next [`Producer::begin`](crate::Producer::begin) repeats the commit first.
    #[error("it is unknown whether the transaction was committed: {0}")]
    OutcomeUnknown(ClientError),
    /// The transaction won't be committed, but consumers may have to wait for its timeout.
    #[error("the coordinator has not confirmed the abort of the transaction: {0}")]
    AbortUnconfirmed(ClientError),
}

impl TransactionError {
    pub(super) fn invalid(reason: &str) -> TransactionError {
        TransactionError::NotBegun(ClientError::Invalid(reason.to_owned()))
    }

    pub(super) fn aborted(reason: impl ToString) -> TransactionError {
        let reason = reason.to_string();
        TransactionError::Aborted { reason }
    }

    /// Whether the transaction may be committed after all.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, TransactionError::OutcomeUnknown(_))
    }

    /// Whether the same work may succeed in this producer's next transaction. If
    /// [the outcome is unknown](TransactionError::is_outcome_unknown), that may duplicate it, unless
    /// [`Consumer::rewind`](crate::Consumer::rewind) decides what is left to do.
    pub fn is_retriable(&self) -> bool {
        match self {
            // If the producer is fenced, the next transaction tells that.
            _ if self.follows_from_abort() => true,
            TransactionError::NotBegun(error) => error.is_retriable(),
            TransactionError::SendFailed(ProduceError::Fatal { .. }) => true,
            TransactionError::SendFailed(error) => error.is_retriable(),
            TransactionError::OffsetsFailed(error) => error.is_rebalance() || error.is_retriable(),
            TransactionError::Fenced { .. } => false,
            TransactionError::TimedOut { .. }
            | TransactionError::Aborted { .. }
            | TransactionError::OutcomeUnknown(_)
            | TransactionError::AbortUnconfirmed(_) => true,
        }
    }

    /// Whether a request failed because the coordinator had ended the transaction before.
    pub(super) fn follows_from_abort(&self) -> bool {
        let code = match self {
            TransactionError::SendFailed(
                ProduceError::Refused { code, .. } | ProduceError::Fatal { code, .. },
            ) => Some(*code),
            TransactionError::OffsetsFailed(error) => error.code(),
            _ => None,
        };
        matches!(
            code,
            Some(
                ErrorCode::InvalidProducerEpoch
                    | ErrorCode::ProducerFenced
                    | ErrorCode::InvalidProducerIdMapping
            )
        )
    }
}
