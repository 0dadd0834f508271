//! The mirror's errors.

use klamm_client::ClientError;
use klamm_model::ErrorCode;
use klamm_rest::RestError;

use crate::Side;

/// Why something couldn't be copied or checked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request to a cluster has failed.
    #[error("at the {0}: {1}")]
    Cluster(Side, ClientError),
    /// A request to a schema registry has failed.
    #[error("at the {0}'s registry: {1}")]
    Registry(Side, RestError),
    /// The target has something that the source doesn't, or the other way round. Copying more wouldn't repair it.
    #[error("{0}. If the topic is still a mirror, delete it at the target to have it copied again")]
    Diverged(String),
    /// Anything else, such as an invalid setting.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// The broker's error code, if there is one.
    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Cluster(_, error) => error.code(),
            _ => None,
        }
    }
}
