//! The error with which a request is refused.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{ErrorCode, truncated};

/// The maximum length of a message in a response. Longer ones are truncated: a message may quote the request, and
/// Kafka's encoding has no strings of 32 KiB.
pub const ERROR_MESSAGE_BYTES_MAX: usize = 1024;

/// An error code with a message, as many responses contain it.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("{code}: {message}")]
pub struct Refusal {
    /// The code, by which clients decide whether to retry.
    pub code: ErrorCode,
    /// The reason in one line. Empty if the code is enough.
    pub message: String,
}

impl Refusal {
    /// The message may have any length; see [`Refusal::into_message`].
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Refusal {
        Refusal {
            code,
            message: message.into(),
        }
    }

    /// The message for a response: truncated, and `None` instead of an empty one.
    pub fn into_message(mut self) -> Option<String> {
        self.message.truncate(cut_message(&self.message).len());
        Some(self.message).filter(|message| !message.is_empty())
    }
}

/// Truncates a message to [`ERROR_MESSAGE_BYTES_MAX`].
pub fn cut_message(message: &str) -> &str {
    truncated(message, ERROR_MESSAGE_BYTES_MAX)
}

impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Refusal {
        Refusal::new(code, "")
    }
}
