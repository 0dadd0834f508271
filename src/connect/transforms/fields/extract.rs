//! [`ExtractField`]: replaces a struct or a map by one of its fields.

use klamm_connect::{ConfigError, Data, Key, Record, Result, Schema, Settings, Value};

use super::structs::{self, Nulls};
use super::{PartTransform, maps};

pub struct ExtractField {
    /// The names from the outside in. Never empty.
    path: Vec<String>,
    nulls: Nulls,
}

impl ExtractField {
    pub const KEYS: &[Key] = &[
        Key::string("field", "The field to extract.").required(),
        Key::choice(
            "field.syntax.version",
            &["V1", "V2"],
            "With V2, dots lead into nested fields, and backticks enclose a name that contains \
             dots.",
        )
        .default("V1"),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        let path = match settings.text("field.syntax.version") {
            "V1" => Some(vec![settings.text("field").into()]),
            _ => parse_path(settings.text("field")),
        };
        let path = path.ok_or_else(|| {
            ConfigError::new("field", "a backtick isn't closed before a dot or the end")
        })?;
        Ok(Box::new(ExtractField {
            path,
            nulls: Nulls::of(settings),
        }))
    }

    fn extract_from_map(&self, mut value: Value) -> Result<Data> {
        for name in &self.path {
            if !value.is_null() {
                let entry = maps::entries(value)?
                    .into_iter()
                    .find(|(key, _)| key.as_str() == Some(name));
                value = entry.map(|(_, value)| value).into();
            }
        }
        Ok(Data::schemaless(value))
    }

    fn extract_from_struct(&self, mut schema: &Schema, mut value: Value) -> Result<Data> {
        for (depth, name) in (1..).zip(&self.path) {
            if !value.is_null() {
                let (own, mut values) = structs::open(value)?;
                let position = structs::position(&own, name)?;
                // The setting concerns only the last field of the path.
                let nulls = if depth == self.path.len() {
                    self.nulls
                } else {
                    Nulls::Replace
                };
                value = nulls.resolve(&own.fields()[position], values.swap_remove(position));
            }
            schema = &schema.fields()[structs::position(schema, name)?].schema;
        }
        Ok(Data::new(schema, value))
    }
}

impl PartTransform for ExtractField {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        match &data.schema {
            None => self.extract_from_map(data.value),
            Some(schema) => self.extract_from_struct(schema, data.value),
        }
    }
}

/// The syntax V2 (KIP-821). A backtick closes a name only before a dot or the end, and not after a backslash.
fn parse_path(text: &str) -> Option<Vec<String>> {
    let (mut pieces, mut path) = (text.split('.'), Vec::new());
    while let Some(piece) = pieces.next() {
        let Some(mut piece) = piece.strip_prefix('`') else {
            path.push(piece.to_owned());
            continue;
        };
        let mut name = String::new();
        loop {
            match (piece.strip_suffix("\\`"), piece.strip_suffix('`')) {
                (Some(start), _) => name.extend([start, "`."]),
                (None, Some(start)) => break path.push(name + start),
                (None, None) => name.extend([piece, "."]),
            }
            piece = pieces.next()?;
        }
    }
    Some(path)
}
