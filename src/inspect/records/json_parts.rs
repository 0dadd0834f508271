//! Finds parts of a JSON text in one pass, without building its values.

use std::borrow::Cow;
use std::fmt;

use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The content of a string. `None` for any other JSON.
pub fn text(json: &str) -> Option<Cow<'_, str>> {
    // An error costs more than this check.
    json.strip_prefix('"')?;
    serde_json::from_str(json).ok().map(|Text(text)| text)
}

/// The last field of an object with this name.
pub fn field<'a>(json: &'a str, name: &str) -> Option<&'a RawValue> {
    let mut parser = serde_json::Deserializer::from_str(json);
    let found = parser.deserialize_map(Field(name)).ok()?;
    parser.end().ok().and(found)
}

/// It is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

struct Field<'a>(&'a str);

impl<'de> Visitor<'de> for Field<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(Text(name)) = fields.next_key()? {
            if name == self.0 {
                found = Some(fields.next_value()?);
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}
