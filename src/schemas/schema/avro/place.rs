//! Places in a schema, as JSON pointers that cost nothing until an error needs them.

use crate::SchemaError;
use crate::json::document::escape_step;
use std::fmt;
use std::iter::successors;

/// A value within the text.
#[derive(Clone, Copy)]
pub struct Place<'p>(Option<(&'p Place<'p>, Step<'p>)>);

/// The way from a value's parent to the value.
#[derive(Clone, Copy)]
enum Step<'p> {
    Key(&'p str),
    Index(usize),
}

impl<'p> Place<'p> {
    /// The whole text.
    pub const ROOT: Place<'static> = Place(None);

    /// A member of the object at this place.
    pub fn key(&'p self, key: &'p str) -> Place<'p> {
        Place(Some((self, Step::Key(key))))
    }

    /// An element of the array at this place.
    pub fn index(&'p self, index: usize) -> Place<'p> {
        Place(Some((self, Step::Index(index))))
    }

    /// An error about the value at this place.
    pub fn error(&self, message: impl Into<String>) -> SchemaError {
        SchemaError::new(shorten(message.into()), self.to_string())
    }
}

/// Cuts a message that contains a name or a list of any length.
pub fn shorten(mut message: String) -> String {
    const MAX_CHARS: usize = 400;
    if let Some((end, _)) = message.char_indices().nth(MAX_CHARS) {
        message.truncate(end);
        message.push('…');
    }
    message
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = Vec::from_iter(successors(self.0, |(parent, _)| parent.0));
        if steps.is_empty() {
            return f.write_str("/");
        }
        steps.iter().rev().try_for_each(|(_, step)| match step {
            Step::Key(key) => write!(f, "/{}", escape_step(key)),
            Step::Index(index) => write!(f, "/{index}"),
        })
    }
}
