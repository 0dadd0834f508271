//! Errors with Confluent's codes. Clients compare the codes and some of the messages.

use thiserror::Error;

/// An answer that says why not.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{message} (error code {code})")]
pub struct ApiError {
    /// The HTTP status, mostly with two digits more.
    pub code: u32,
    /// For people.
    pub message: String,
}

impl ApiError {
    /// See the fields.
    pub fn new(code: u32, message: impl Into<String>) -> ApiError {
        ApiError {
            code,
            message: message.into(),
        }
    }

    /// The HTTP status: the code's first three digits.
    pub fn status(&self) -> u16 {
        let mut status = self.code;
        while status > 999 {
            status /= 10;
        }
        u16::try_from(status).unwrap_or(500)
    }

    /// The records can't be read or appended.
    pub fn store(message: impl Into<String>) -> ApiError {
        ApiError::new(50001, message)
    }

    /// The records weren't committed in time.
    pub fn timeout(message: impl Into<String>) -> ApiError {
        ApiError::new(50002, message)
    }

    /// `_schemas` has no leader.
    pub fn no_leader(message: impl Into<String>) -> ApiError {
        ApiError::new(50004, message)
    }

    pub(crate) fn subject_not_found(subject: &str) -> ApiError {
        ApiError::new(40401, format!("Subject '{subject}' not found."))
    }

    pub(crate) fn version_not_found(version: impl std::fmt::Display) -> ApiError {
        ApiError::new(40402, format!("Version {version} not found."))
    }

    pub(crate) fn schema_not_found() -> ApiError {
        ApiError::new(40403, "Schema not found")
    }

    pub(crate) fn no_such_schema(id: impl std::fmt::Display) -> ApiError {
        ApiError::new(40403, format!("Schema {id} not found"))
    }

    pub(crate) fn invalid_schema(message: impl Into<String>) -> ApiError {
        ApiError::new(42201, message)
    }

    pub(crate) fn invalid_version(version: &str) -> ApiError {
        ApiError::new(
            42202,
            format!(
                "The specified version '{version}' is not a valid version id. \
                 Allowed values are between [1, 2^31-1] and the string \"latest\""
            ),
        )
    }

    pub(crate) fn invalid_subject(subject: &str) -> ApiError {
        ApiError::new(
            42208,
            format!("The specified subject '{subject}' is not valid."),
        )
    }

    pub(crate) fn not_permitted(message: impl Into<String>) -> ApiError {
        ApiError::new(42205, message)
    }

    pub(crate) fn referenced(subject: &str, version: u32) -> ApiError {
        ApiError::new(
            42206,
            format!(
                "One or more references exist to the schema \
                 {{magic=1,keytype=SCHEMA,subject={subject},version={version}}}."
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::ApiError;

    #[test]
    fn the_status_is_in_the_code() {
        for (code, status) in [
            (400, 400),
            (409, 409),
            (40401, 404),
            (42201, 422),
            (50001, 500),
        ] {
            assert_eq!(ApiError::new(code, "").status(), status);
        }
    }
}
