//! [`Error`]: why a connector, a transform or a converter failed.

use std::fmt::Display;

use crate::ConfigError;

/// The result of most functions of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Its message is shown in the task's status and in the log, so it must not contain a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    kind: ErrorKind,
    message: String,
}

/// Decides what happens to the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The other system is unavailable. After a pause, the task starts again from its committed offsets.
    Retriable,
    /// One record can't be transformed, converted or written. `errors.tolerance` says whether the task fails.
    Data,
    /// The task fails, and stays so until somebody restarts it.
    Fatal,
}

impl Error {
    /// See [`ErrorKind::Retriable`].
    pub fn retriable(message: impl Display) -> Error {
        Error::new(ErrorKind::Retriable, message)
    }

    /// See [`ErrorKind::Data`].
    pub fn data(message: impl Display) -> Error {
        Error::new(ErrorKind::Data, message)
    }

    /// See [`ErrorKind::Fatal`].
    pub fn fatal(message: impl Display) -> Error {
        Error::new(ErrorKind::Fatal, message)
    }

    fn new(kind: ErrorKind, message: impl Display) -> Error {
        Error {
            kind,
            message: message.to_string(),
        }
    }

    /// What happens to the task.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Puts what was being done before the message: "can't read app.log: …".
    pub fn context(self, context: impl Display) -> Error {
        Error::new(self.kind, format_args!("{context}: {self}"))
    }
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Error {
        Error::fatal(error)
    }
}

impl From<Vec<ConfigError>> for Error {
    fn from(errors: Vec<ConfigError>) -> Error {
        let messages: Vec<_> = errors.iter().map(ToString::to_string).collect();
        Error::fatal(messages.join("; "))
    }
}
