//! Records in JSON.

use serde::de::IgnoredAny;

use crate::SchemaError;

/// Returns the same value without white space, so on one line.
pub fn compact(json: &[u8]) -> Result<String, SchemaError> {
    let failed = |error: &dyn std::fmt::Display| SchemaError::new(error.to_string(), "/");
    let text = std::str::from_utf8(json).map_err(|error| failed(&error))?;
    serde_json::from_str::<IgnoredAny>(text).map_err(|error| failed(&error))?;
    let (mut in_string, mut is_escaped) = (false, false);
    let stays = |c: &char| {
        let stays = in_string || !c.is_ascii_whitespace();
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => in_string = !in_string,
            _ => {}
        }
        stays
    };
    Ok(text.chars().filter(stays).collect())
}
