//! The errors of registries, and of decoding.

use klamm_rest::RestError;
use klamm_schema::{SchemaError, SchemaIdentifier};

use crate::incompatibility::in_words;

/// Why a schema isn't available, or a record can't be decoded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SerdesError {
    /// The registry at this address didn't answer, for this reason.
    #[error("{0}: {1}")]
    Unreachable(String, String),
    /// The exchange with this address failed otherwise, as in TLS or with an invalid response.
    #[error("{0}: {1}")]
    Http(String, String),
    /// The registry refused the request with this error code, such as 40401, and this message.
    #[error("{words} ({code})", words = in_words(.1), code = .0)]
    Refused(u32, String),
    /// The registry refused a request from which the "password" or "token" was withheld for lack of TLS.
    #[error("{0}. The {1} wasn't sent, because the registry's address doesn't begin with https://")]
    LoginWithheld(Box<SerdesError>, &'static str),
    /// The source doesn't have this subject.
    #[error("there is no subject {0}")]
    UnknownSubject(String),
    /// The source doesn't have this schema.
    #[error("there is no schema {0}")]
    UnknownSchema(SchemaIdentifier),
    /// A stored schema can't be used, for this reason.
    #[error("the registry's schema is invalid: {0}")]
    InvalidSchema(String),
    /// A key or value isn't valid by the schema that it names.
    #[error("the data doesn't match its schema {0}: {1}")]
    Mismatch(SchemaIdentifier, SchemaError),
    /// Any other failure of a [`SchemaSource`](crate::SchemaSource), such as a token file that can't be read.
    #[error(transparent)]
    Source(Box<dyn std::error::Error + Send + Sync>),
}

impl From<RestError> for SerdesError {
    fn from(error: RestError) -> SerdesError {
        match error {
            RestError::Unreachable(address, reason) => SerdesError::Unreachable(address, reason),
            RestError::Http(address, reason) => SerdesError::Http(address, reason),
            RestError::Refused(code, message) => SerdesError::Refused(code, message),
            RestError::LoginWithheld(error, secret) => {
                SerdesError::LoginWithheld(Box::new((*error).into()), secret)
            }
            RestError::Local(error) => SerdesError::Source(error),
        }
    }
}
