//! [`Difference`]: why a schema can't read what another has written.

use std::fmt;

/// One reason why a schema can't read what another has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The name that Confluent's registry has for it, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub kind: &'static str,
    /// Where in the reader's schema, as a JSON pointer such as `/fields/2/type`.
    pub path: String,
    /// For people.
    pub message: String,
}

impl Difference {
    /// See the fields.
    pub fn new(
        kind: &'static str,
        path: impl Into<String>,
        message: impl Into<String>,
    ) -> Difference {
        Difference {
            kind,
            path: path.into(),
            message: message.into(),
        }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}: {}", self.kind, self.path, self.message)
    }
}
