//! The messages that stand for decimals and times.

use jiff::SignedDuration;
use jiff::civil::{Date, Time};
use klamm_value::{Decimal, Logical, Typed, Unit};
use prost_reflect::{DynamicMessage, FieldDescriptor, MapKey, MessageDescriptor, ReflectMessage};

use super::ProtobufSchema;

const FIELD_META: &str = "confluent.field_meta";

/// Converters use `confluent.field_meta` without importing it, and then the descriptors lack it. Their files have no
/// references.
pub fn with_options(source: ProtobufSchema) -> ProtobufSchema {
    let pool = source.file().parent_pool();
    if !source.text().contains(FIELD_META) || pool.get_extension_by_name(FIELD_META).is_some() {
        return source;
    }
    let text = format!("{}\nimport \"confluent/meta.proto\";", source.text());
    ProtobufSchema::parse(&text, &[]).unwrap_or(source)
}

/// A parameter in the field's `confluent.field_meta`.
pub fn meta(field: &FieldDescriptor, name: &str) -> Option<String> {
    let options = field.options();
    let (_, meta) = options
        .extensions()
        .find(|(it, _)| it.full_name() == FIELD_META)?;
    let parameters = meta.as_message()?.get_field_by_name("params")?;
    let value = parameters.as_map()?.get(&MapKey::String(name.to_owned()))?;
    value.as_str().map(String::from)
}

/// The logical type of the field's values. Its options may give a decimal's scale.
pub fn of_field(field: &FieldDescriptor) -> Option<Logical> {
    let number = |name| meta(field, name)?.parse().ok();
    Some(
        match (of_message(field.kind().as_message()?)?, number("scale")) {
            (Logical::BigDecimal, Some(scale)) => Logical::Decimal {
                precision: number("precision").unwrap_or(i32::MAX),
                scale,
            },
            (logical, _) => logical,
        },
    )
}

/// The logical type that the message stands for.
pub fn of_message(message: &MessageDescriptor) -> Option<Logical> {
    Some(match message.full_name() {
        "google.protobuf.Timestamp" => Logical::Timestamp(Unit::Nanos),
        "google.type.Date" => Logical::Date,
        "google.type.TimeOfDay" => Logical::Time(Unit::Nanos),
        "confluent.type.Decimal" => Logical::BigDecimal,
        // Debezium's, of which each generated schema has its own copy.
        _ if message.name() == "VariableScaleDecimal" => Logical::BigDecimal,
        _ => return None,
    })
}

/// `None` for another message, and for one that is incomplete or out of range.
pub fn read(message: &DynamicMessage) -> Option<Typed> {
    let number = |name| message.get_field_by_name(name)?.as_i32();
    let small = |name| i8::try_from(number(name)?).ok();
    Some(match of_message(&message.descriptor())? {
        Logical::Date => {
            let year = number("year")?.try_into().ok().filter(|it| *it != 0)?;
            Date::new(year, small("month")?, small("day")?).ok()?.into()
        }
        Logical::Time(_) => match (
            small("hours")?,
            small("minutes")?,
            small("seconds")?,
            number("nanos")?,
        ) {
            (24, 0, 0, 0) => Typed::Time(SignedDuration::from_hours(24)),
            (hours, minutes, seconds, nanos) => {
                Time::new(hours, minutes, seconds, nanos).ok()?.into()
            }
        },
        Logical::Timestamp(unit) => {
            let whole = SignedDuration::from_secs(message.get_field_by_name("seconds")?.as_i64()?);
            Typed::Timestamp(whole.checked_add(unit.duration(number("nanos")?.into()))?)
        }
        _ => {
            let unscaled = message.get_field_by_name("value")?;
            Typed::Decimal(Decimal::from_bytes(unscaled.as_bytes()?, number("scale")?).ok()?)
        }
    })
}
