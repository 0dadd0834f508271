//! Keys and values in a format that the query names, such as Kafka's `long`.

use std::fmt::{self, Display};

use klamm_converters::{Converted, Fault};
use klamm_serdes::PlainFormat;
use klamm_sql_data::{Type, Value};
use serde::{Deserialize, Serialize};

use super::json;

/// `None` where the records show it themselves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Formats {
    /// The format of the keys.
    pub key: Option<Format>,
    /// The format of the values.
    pub value: Option<Format>,
}

/// It is stored by its name.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Format(PlainFormat);

impl Format {
    pub(crate) fn column_type(self) -> Type {
        match self.0 {
            PlainFormat::Short | PlainFormat::Integer | PlainFormat::Long => Type::Bigint,
            PlainFormat::Float | PlainFormat::Double => Type::Double,
            PlainFormat::Boolean => Type::Boolean,
            _ => Type::Text,
        }
    }

    pub(crate) fn to_json(self, bytes: &[u8]) -> Converted<String> {
        self.0.decode(bytes).map_err(Fault::new)
    }

    pub(crate) fn read(self, bytes: &[u8]) -> Converted<Value<'static>> {
        json::convert(&self.to_json(bytes)?, &self.column_type())
    }
}

impl TryFrom<String> for Format {
    type Error = anyhow::Error;

    fn try_from(name: String) -> anyhow::Result<Format> {
        name.parse().map(Format).map_err(anyhow::Error::msg)
    }
}

impl From<Format> for String {
    fn from(format: Format) -> String {
        format.0.name().into()
    }
}

/// As further arguments of `records(…)`.
impl Display for Formats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, format) in [("key", self.key), ("value", self.value)] {
            if let Some(Format(format)) = format {
                write!(f, ", {name} => '{format}'")?;
            }
        }
        Ok(())
    }
}
