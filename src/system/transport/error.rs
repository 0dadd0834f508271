//! Why certificates or keys can't be used.

use std::fmt::Display;
use std::path::Path;

use thiserror::Error;

/// A certificate or key that can't be read, used or created. The message names the file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct TlsError(pub(crate) String);

impl TlsError {
    pub(crate) fn in_file(file: &Path, reason: impl Display) -> TlsError {
        TlsError(format!("{}: {reason}", file.display()))
    }
}

impl From<rustls::Error> for TlsError {
    fn from(error: rustls::Error) -> TlsError {
        TlsError(error.to_string())
    }
}
