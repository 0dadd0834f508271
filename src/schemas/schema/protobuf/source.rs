//! The two forms in which a schema arrives: `.proto` text, or a descriptor in base64 as clients in Python and
//! JavaScript send it.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::tree::File;
use super::{descriptor, parser, printer};
use crate::SchemaError;

/// A schema that is read but not compiled.
pub struct Source<'a> {
    /// As it came, or as it is printed from a descriptor.
    pub text: Cow<'a, str>,
    pub tree: File,
}

impl Source<'_> {
    /// No `.proto` text consists of letters and digits alone, so the form is never in doubt.
    pub fn read(text: &str) -> Result<Source<'_>, SchemaError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let is_base64 =
            |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=');
        if text.trim().is_empty() {
            return Err(SchemaError::new("the schema is empty", "line 1, column 1"));
        }
        let text = if text.trim().bytes().all(is_base64) {
            Cow::Owned(descriptor_text(text.trim())?)
        } else {
            Cow::Borrowed(text)
        };
        let tree = parser::parse(&text)?;
        Ok(Source { text, tree })
    }
}

/// The text is parsed again, because a descriptor can hold names that are none.
fn descriptor_text(base64: &str) -> Result<String, SchemaError> {
    let bytes = BASE64_STANDARD.decode(base64);
    let bytes = bytes.map_err(|error| no_descriptor(&error))?;
    let tree = descriptor::to_tree(&bytes).map_err(|error| no_descriptor(&error.message))?;
    let text = printer::print(&tree);
    if text.is_empty() {
        return Err(no_descriptor(&"it is empty"));
    }
    Ok(text)
}

fn no_descriptor(reason: &dyn std::fmt::Display) -> SchemaError {
    let message = format!("neither a .proto text nor a descriptor in base64: {reason}");
    SchemaError::new(message, "line 1, column 1")
}
