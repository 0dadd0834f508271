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

/// The contents of all strings and names, up to the first that is invalid.
pub fn texts(mut json: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
    std::iter::from_fn(move || {
        json = &json[memchr::memchr(b'"', json)?..];
        let mut values = serde_json::Deserializer::from_slice(json).into_iter();
        let Text(text) = values.next()?.ok()?;
        json = &json[values.byte_offset()..];
        Some(text)
    })
}

/// Those of an array. Any other JSON has none.
pub fn elements(json: &str) -> impl Iterator<Item = &str> {
    let parsed = json
        .starts_with('[')
        .then(|| serde_json::from_str::<Vec<&RawValue>>(json).unwrap_or_default());
    parsed.into_iter().flatten().map(RawValue::get)
}

/// The fields of an object with which the path can begin, and how many steps each name covers: `log.level` covers two.
/// If a name occurs twice, the last field wins.
pub fn fields<'a>(json: &'a str, path: &[String]) -> Vec<(usize, &'a str)> {
    let mut parser = serde_json::Deserializer::from_str(json);
    let found = parser.deserialize_map(Fields(path));
    parser.end().and(found).unwrap_or_default()
}

/// It is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

struct Fields<'a>(&'a [String]);

impl Fields<'_> {
    fn steps_in(&self, mut name: &str) -> Option<usize> {
        for (index, step) in self.0.iter().enumerate() {
            match name.strip_prefix(step)? {
                "" => return Some(index + 1),
                rest => name = rest.strip_prefix('.')?,
            }
        }
        None
    }
}

impl<'de> Visitor<'de> for Fields<'_> {
    type Value = Vec<(usize, &'de str)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut found = Self::Value::new();
        while let Some(Text(name)) = fields.next_key()? {
            if let Some(steps) = self.steps_in(&name) {
                found.retain(|it| it.0 != steps);
                found.push((steps, fields.next_value::<&RawValue>()?.get()));
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}
