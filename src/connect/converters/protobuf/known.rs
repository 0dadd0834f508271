//! The messages that stand for logical types, and the wrappers that stand for primitive values.

use jiff::SignedDuration;
use jiff::civil::{Date, date};
use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{DynamicMessage, MessageDescriptor};

use crate::fault::{Converted, Fault};
use crate::logical;
use klamm_connect::logical::{DATE, TIME, TIMESTAMP};
use klamm_connect::{Decimal, Schema, Type, Value};
use klamm_value::{Typed, Unit};

pub const WRAPPERS_FILE: &str = "google/protobuf/wrappers.proto";

/// The wrappers with the types of their only field, in the order of their file.
pub const WRAPPERS: [(&str, &str); 9] = [
    ("DoubleValue", "double"),
    ("FloatValue", "float"),
    ("Int64Value", "int64"),
    ("UInt64Value", "uint64"),
    ("Int32Value", "int32"),
    ("UInt32Value", "uint32"),
    ("BoolValue", "bool"),
    ("StringValue", "string"),
    ("BytesValue", "bytes"),
];

const EPOCH: Date = date(1970, 1, 1);
const MS_NS: i64 = 1_000_000;

/// Protobuf's type for a primitive one.
pub fn scalar_of(kind: &Type) -> Option<&'static str> {
    Some(match kind {
        Type::Boolean => "bool",
        Type::Int8 | Type::Int16 | Type::Int32 => "int32",
        Type::Int64 => "int64",
        Type::Float32 => "float",
        Type::Float64 => "double",
        Type::String => "string",
        Type::Bytes => "bytes",
        Type::Array(_) | Type::Map(..) | Type::Struct(_) => return None,
    })
}

pub fn wrapper_of(kind: &Type) -> Option<&'static str> {
    let scalar = scalar_of(kind)?;
    WRAPPERS
        .iter()
        .find(|(_, it)| *it == scalar)
        .map(|(name, _)| *name)
}

pub fn is_wrapper(message: &MessageDescriptor) -> bool {
    let name = message.full_name().strip_prefix("google.protobuf.");
    WRAPPERS.iter().any(|(wrapper, _)| Some(*wrapper) == name) && message.get_field(1).is_some()
}

#[derive(Clone, Copy, PartialEq)]
pub enum Logical {
    Decimal,
    Date,
    Time,
    Timestamp,
}

impl Logical {
    pub fn of_schema(schema: &Schema) -> Option<Logical> {
        match (schema.name()?, schema.kind()) {
            (DATE, Type::Int32) => Some(Logical::Date),
            (TIME, Type::Int32) => Some(Logical::Time),
            (TIMESTAMP, Type::Int64) => Some(Logical::Timestamp),
            _ => logical::is_decimal(schema).then_some(Logical::Decimal),
        }
    }

    pub fn of_message(message: &MessageDescriptor) -> Option<Logical> {
        let all = [
            Logical::Decimal,
            Logical::Date,
            Logical::Time,
            Logical::Timestamp,
        ];
        all.into_iter()
            .find(|it| it.message().0 == message.full_name())
    }

    /// The full name of its message, and the file that defines it.
    pub fn message(self) -> (&'static str, &'static str) {
        match self {
            Logical::Decimal => ("confluent.type.Decimal", "confluent/type/decimal.proto"),
            Logical::Date => ("google.type.Date", "google/type/date.proto"),
            Logical::Time => ("google.type.TimeOfDay", "google/type/timeofday.proto"),
            Logical::Timestamp => (
                "google.protobuf.Timestamp",
                "google/protobuf/timestamp.proto",
            ),
        }
    }

    /// Appends the fields of its message.
    pub fn write(self, value: &Value, out: &mut Vec<u8>) -> Converted<()> {
        match (self, value) {
            (Logical::Decimal, Value::Decimal(decimal)) => {
                let bytes = decimal.to_bytes();
                let digits = decimal.unscaled().magnitude().to_string();
                encode_key(1, WireType::LengthDelimited, out);
                encode_varint(bytes.len() as u64, out);
                out.extend(bytes);
                write_numbers(2, &[digits.len() as i64, decimal.scale().into()], out);
            }
            (Logical::Date, &Value::Date(days)) => {
                let day = EPOCH
                    .checked_add(SignedDuration::from_hours(24 * i64::from(days)))
                    .ok();
                let day = day.filter(|day| day.year() >= 1).ok_or_else(out_of_years)?;
                let parts = [day.year().into(), day.month().into(), day.day().into()];
                write_numbers(1, &parts, out);
            }
            (Logical::Time, &Value::Time(millis)) => {
                let (seconds, millis) = (i64::from(millis) / 1000, i64::from(millis) % 1000);
                let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
                write_numbers(1, &[hours, minutes, seconds % 60, millis * MS_NS], out);
            }
            (Logical::Timestamp, &Value::Timestamp(millis)) => {
                let (seconds, millis) = (millis.div_euclid(1000), millis.rem_euclid(1000));
                write_numbers(1, &[seconds, millis * MS_NS], out);
            }
            _ => {
                return Err(Fault::new(format!(
                    "{} can't be written as {}",
                    value.description(),
                    self.message().0
                )));
            }
        }
        Ok(())
    }

    /// Whether [`Logical::read`] drops digits, since Kafka Connect's times end at milliseconds.
    pub fn is_finer_than_millis(self, message: &DynamicMessage) -> bool {
        match self {
            Logical::Time => number_in(message, 4) % MS_NS != 0,
            Logical::Timestamp => number_in(message, 2) % MS_NS != 0,
            Logical::Decimal | Logical::Date => false,
        }
    }

    pub fn read(self, message: &DynamicMessage) -> Converted<Value> {
        let value = klamm_schema::protobuf::logical::read(message).and_then(|typed| {
            Some(match typed {
                Typed::Decimal(number) => Decimal(number).into(),
                Typed::Date(days) => Value::Date(days),
                Typed::Time(time) => Value::Time(Unit::Millis.count(time)? as i32),
                Typed::Timestamp(time) => Value::Timestamp(Unit::Millis.count(time)?),
            })
        });
        value.ok_or_else(|| {
            Fault::new(format!(
                "the {} is incomplete or out of range",
                self.message().0
            ))
        })
    }
}

/// Fields with consecutive numbers. As in proto3, zero is left out.
fn write_numbers(first_tag: u32, numbers: &[i64], out: &mut Vec<u8>) {
    for (tag, &number) in (first_tag..)
        .zip(numbers)
        .filter(|(_, number)| **number != 0)
    {
        encode_key(tag, WireType::Varint, out);
        encode_varint(number as u64, out);
    }
}

fn number_in(message: &DynamicMessage, tag: u32) -> i64 {
    let field = message.get_field_by_number(tag);
    let number = field.and_then(|it| it.as_i64().or(it.as_i32().map(i64::from)));
    number.unwrap_or(0)
}

fn out_of_years() -> Fault {
    Fault::new("a date in Protobuf must be in the years 1 to 9999")
}
