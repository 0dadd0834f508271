//! [`SchemaError`]: why a text is not a valid schema.

use thiserror::Error;

/// Why a text is not a valid schema.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{message} (at {place})")]
pub struct SchemaError {
    /// What is wrong.
    pub message: String,
    /// A JSON pointer such as `/fields/2/type`, or `line 3, column 7`.
    pub place: String,
}

impl SchemaError {
    /// See the fields.
    pub fn new(message: impl Into<String>, place: impl Into<String>) -> SchemaError {
        SchemaError {
            message: message.into(),
            place: place.into(),
        }
    }

    /// An error whose place is the line and the column of a byte offset in `text`.
    pub(crate) fn at_offset(message: impl Into<String>, text: &str, offset: usize) -> SchemaError {
        let before = text.get(..offset).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|&c| c != '\n').count() + 1;
        SchemaError::new(message, format!("line {line}, column {column}"))
    }
}
