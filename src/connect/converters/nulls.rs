//! [`Nulls`]: whether defaults replace null.

use crate::fault::{Converted, Fault};
use klamm_connect::{Key, Schema, Settings, Value};

/// What becomes of null where the schema has a default.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Nulls {
    Keep,
    Replace,
}

impl Nulls {
    pub const KEY: Key = Key::boolean(
        "replace.null.with.default",
        "Whether null becomes the default of its field, if that has one.",
    )
    .default("true");

    pub fn of(settings: &Settings) -> Nulls {
        match settings.boolean(Nulls::KEY.name) {
            true => Nulls::Replace,
            false => Nulls::Keep,
        }
    }

    /// What Confluent's converters have instead of [`Nulls::KEY`].
    pub const CONFLUENT_KEY: Key = Key::boolean(
        "ignore.default.for.nullables",
        "Whether null stays null in a field that has a default.",
    )
    .default("false");

    pub fn of_confluent(settings: &Settings) -> Nulls {
        match settings.boolean(Nulls::CONFLUENT_KEY.name) {
            true => Nulls::Keep,
            false => Nulls::Replace,
        }
    }

    /// The value, or what stands for it if it is null.
    #[inline]
    pub fn apply<'a>(self, schema: &'a Schema, value: &'a Value) -> Converted<&'a Value> {
        match value {
            Value::Null => self.replacement(schema),
            value => Ok(value),
        }
    }

    /// The value that stands for null.
    pub fn replacement(self, schema: &Schema) -> Converted<&Value> {
        match schema.default() {
            Some(default) if self == Nulls::Replace => Ok(default),
            _ if schema.is_optional() => Ok(&Value::Null),
            _ => Err(Fault::mismatch(schema, &Value::Null)),
        }
    }
}
