//! [`TimestampConverter`]: converts between text, Unix times and the logical types for dates and times.

use std::mem::take;

use klamm_connect::{
    ConfigError, Data, Error, Key, Record, Result, Schema, Settings, Text, Type, Value, logical,
};

use super::maps::Object;
use super::structs::{self, Nulls, optional_like};
use super::{PartTransform, in_field};
use crate::cache::Cache;
use crate::date_format::{DateFormat, MILLIS_PER_DAY};

pub struct TimestampConverter {
    /// `None` converts the whole key or value.
    field: Option<Text>,
    conversion: Conversion,
    nulls: Nulls,
    schemas: Cache<Schema, Schema>,
}

struct Conversion {
    target: Target,
    /// For input that is text.
    format: Option<DateFormat>,
    /// The length of a unit of Unix time.
    unit_nanos: i128,
}

enum Target {
    String(DateFormat),
    Unix,
    Date,
    Time,
    Timestamp,
}

const NANOS_PER_MILLI: i128 = 1_000_000;

impl TimestampConverter {
    pub const KEYS: &[Key] = &[
        Key::string(
            "field",
            "The field to convert. Without it, the whole is converted.",
        ),
        Key::choice(
            "target.type",
            &["string", "unix", "Date", "Time", "Timestamp"],
            "What it becomes.",
        )
        .required(),
        Key::string(
            "format",
            "A SimpleDateFormat pattern, for reading and writing text. The default zone is UTC.",
        ),
        Key::choice(
            "unix.precision",
            &["seconds", "milliseconds", "microseconds", "nanoseconds"],
            "The unit for reading and writing Unix times.",
        )
        .default("milliseconds"),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        let invalid = |cause| ConfigError::new("format", cause);
        let format = settings
            .get("format")
            .map(DateFormat::new)
            .transpose()
            .map_err(invalid)?;
        let target = match settings.text("target.type") {
            "string" => Target::String(
                format
                    .clone()
                    .ok_or_else(|| invalid("target.type string requires this key".into()))?,
            ),
            "unix" => Target::Unix,
            "Date" => Target::Date,
            "Time" => Target::Time,
            _ => Target::Timestamp,
        };
        if let (Some(format), false) = (&format, matches!(target, Target::String(_))) {
            format.check_readable().map_err(invalid)?;
        }
        let unit_nanos = match settings.text("unix.precision") {
            "seconds" => 1000 * NANOS_PER_MILLI,
            "milliseconds" => NANOS_PER_MILLI,
            "microseconds" => 1000,
            _ => 1,
        };
        Ok(Box::new(TimestampConverter {
            field: settings.get("field").map(Text::from),
            conversion: Conversion {
                target,
                format,
                unit_nanos,
            },
            nulls: Nulls::of(settings),
            schemas: Cache::default(),
        }))
    }

    fn convert_whole(&mut self, source: &Schema, value: Value) -> Result<Data> {
        let schema = self
            .schemas
            .get(source, || self.conversion.schema(source))?;
        Ok(Data::new(schema, self.conversion.apply(value)?))
    }

    fn convert_field(&mut self, name: &str, source: &Schema, value: Value) -> Result<Data> {
        let position = source.field_index(name);
        let convert = |value: Value, schema: &Schema| {
            if value.is_null() && matches!(source.kind(), Type::Struct(_)) {
                return Ok(value);
            }
            let (_, mut values) = structs::open(value)?;
            if let Some(at) = position {
                let value = self
                    .nulls
                    .resolve(&source.fields()[at], take(&mut values[at]));
                values[at] = self.conversion.apply(value).map_err(in_field(name))?;
            }
            self.nulls.assemble(schema, values).map(Value::from)
        };
        let schema = self.schemas.get(source, || {
            let mut fields = source.fields().to_vec();
            if let Some(field) = position.map(|at| &mut fields[at]) {
                field.schema = self
                    .conversion
                    .schema(&field.schema)
                    .map_err(in_field(name))?;
            }
            let schema = optional_like(structs::derive(source, fields)?, source);
            let default = convert(source.default().cloned().into(), &schema)?;
            Ok(schema.with_default(default))
        })?;
        Ok(Data::new(schema, convert(value, schema)?))
    }
}

impl PartTransform for TimestampConverter {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        match (self.field.clone(), data.schema, data.value) {
            (None, None, value) | (_, None, value @ Value::Null) => {
                Ok(Data::schemaless(self.conversion.apply(value)?))
            }
            (Some(name), None, value) => {
                let mut object = Object::open(value)?;
                object.convert(&name, |value| self.conversion.apply(value))?;
                Ok(object.close())
            }
            (None, Some(schema), value) => self.convert_whole(&schema, value),
            (Some(name), Some(_), Value::Struct(it)) => {
                self.convert_field(&name, &it.schema().clone(), it.into())
            }
            (Some(name), Some(schema), value) => self.convert_field(&name, &schema, value),
        }
    }
}

impl Conversion {
    fn schema(&self, source: &Schema) -> Result<Schema> {
        let is_logical = matches!(
            source.name(),
            Some(logical::DATE | logical::TIME | logical::TIMESTAMP)
        );
        if !is_logical && !matches!(source.kind(), Type::String | Type::Int64) {
            return Err(unsuitable(source.kind().name()));
        }
        let schema = match self.target {
            Target::String(_) => Schema::of(Type::String),
            Target::Unix => Schema::of(Type::Int64),
            Target::Date => Schema::date(),
            Target::Time => Schema::time(),
            Target::Timestamp => Schema::timestamp(),
        };
        Ok(optional_like(schema, source))
    }

    fn apply(&self, value: Value) -> Result<Value> {
        let millis = match value {
            Value::Null => return Ok(value),
            Value::String(text) => match &self.format {
                Some(format) => format.read(&text).map_err(Error::data)?,
                None => {
                    return Err(Error::data(
                        "reading a timestamp from text requires the key format",
                    ));
                }
            },
            Value::Int64(units) => saturate(i128::from(units) * self.unit_nanos / NANOS_PER_MILLI),
            Value::Date(days) => i64::from(days) * MILLIS_PER_DAY,
            Value::Time(millis) => millis.into(),
            Value::Timestamp(millis) => millis,
            other => return Err(unsuitable(other.description())),
        };
        Ok(match &self.target {
            Target::String(format) => format.write(millis).into(),
            Target::Unix => saturate(i128::from(millis) * NANOS_PER_MILLI / self.unit_nanos).into(),
            Target::Date => {
                let days = millis.div_euclid(MILLIS_PER_DAY).try_into();
                Value::Date(
                    days.map_err(|_| Error::data("the timestamp is too far away for a date"))?,
                )
            }
            Target::Time => Value::Time(millis.rem_euclid(MILLIS_PER_DAY) as i32),
            Target::Timestamp => Value::Timestamp(millis),
        })
    }
}

fn saturate(number: i128) -> i64 {
    number.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

fn unsuitable(found: &str) -> Error {
    Error::data(format!(
        "expected a string, an int64, a date, a time or a timestamp, but found {found}"
    ))
}
