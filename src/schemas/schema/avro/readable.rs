//! The values of logical types as people write them. No value is rounded or cut to make it fit.

use std::borrow::Cow;

use klamm_value::{Logical, Scalar, Typed};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use super::json::Json;
use super::types::{Kind, Primitive};
use super::{calendar, decimal};

/// What a value of a logical type is stored as.
pub enum Underlying<'a> {
    /// An `int` or a `long`.
    Number(i64),
    /// Those of `bytes`, `fixed` or `string`.
    Bytes(Cow<'a, [u8]>),
}

/// `None` if the logical type has no such value, or if it is too large to be written out.
pub fn print(logical: Logical, value: Scalar<'_>) -> Option<String> {
    match (logical, value) {
        (Logical::Uuid, Scalar::Bytes(bytes)) => Some(Uuid::from_slice(bytes).ok()?.to_string()),
        (Logical::Duration, Scalar::Bytes(bytes)) => calendar::print_duration(bytes),
        // Nanoseconds use the whole range, whose ends otherwise mean infinity.
        (Logical::Timestamp(unit) | Logical::LocalTimestamp(unit), Scalar::Integer(count)) => {
            logical.print(&Typed::Timestamp(unit.duration(count)))
        }
        _ => logical.print(&logical.read(value)?),
    }
}

/// `kind` is that of the type with this logical type. Dates and times may also be the numbers that they are stored as.
pub fn parse(logical: Logical, kind: &Kind, value: &Json) -> Result<Underlying<'static>, String> {
    let parsed = match (logical, value) {
        (Logical::Decimal { .. } | Logical::BigDecimal, _) if value.is_number() => {
            parse_text(logical, kind, &value.to_text())
        }
        (_, Json::Text(text)) => parse_text(logical, kind, text),
        (_, Json::Integer(number)) => stored_number(logical, *number),
        _ => Err(Misfit::Form),
    };
    parsed.map_err(|misfit| match misfit {
        Misfit::Form => format!("expected {}, found {}", example(logical), value.to_text()),
        Misfit::Value(reason) => format!("{reason}: {}", value.to_text()),
    })
}

/// Why a value isn't one of its logical type.
pub enum Misfit {
    /// It isn't written as one.
    Form,
    /// It is, but the type can't hold it.
    Value(String),
}

impl Misfit {
    pub fn value(reason: impl Into<String>) -> Misfit {
        Misfit::Value(reason.into())
    }
}

fn parse_text(logical: Logical, kind: &Kind, text: &str) -> Result<Underlying<'static>, Misfit> {
    let bytes = |bytes: Vec<u8>| Underlying::Bytes(bytes.into());
    match logical {
        Logical::Decimal { precision, scale } => {
            let size = match kind {
                Kind::Fixed(size) => usize::try_from(*size).ok(),
                _ => None,
            };
            decimal::parse(text, precision, scale, size).map(bytes)
        }
        Logical::BigDecimal => decimal::parse_with_scale(text).map(bytes),
        Logical::Uuid => uuid(text, kind).map(bytes),
        Logical::Duration => calendar::parse_duration(text).map(bytes),
        Logical::Date => calendar::parse_date(text).map(Underlying::Number),
        Logical::Time(unit) => calendar::parse_time(text, unit).map(Underlying::Number),
        Logical::Timestamp(unit) => calendar::parse_timestamp(text, unit).map(Underlying::Number),
        Logical::LocalTimestamp(unit) => calendar::parse_local(text, unit).map(Underlying::Number),
    }
}

fn stored_number(logical: Logical, number: i64) -> Result<Underlying<'static>, Misfit> {
    let fits = match logical {
        Logical::Date => i32::try_from(number).is_ok(),
        Logical::Time(unit) => (0..unit.per_day()).contains(&number),
        Logical::Timestamp(_) | Logical::LocalTimestamp(_) => true,
        _ => false,
    };
    fits.then_some(Underlying::Number(number))
        .ok_or(Misfit::Form)
}

/// A string stays as it is written, unless it lacks the form with hyphens that readers expect.
fn uuid(text: &str, kind: &Kind) -> Result<Vec<u8>, Misfit> {
    let uuid = Uuid::try_parse(text).map_err(|_| Misfit::Form)?;
    Ok(match kind {
        Kind::Primitive(Primitive::String) if text.len() == Hyphenated::LENGTH => text.into(),
        Kind::Primitive(Primitive::String) => uuid.to_string().into(),
        _ => uuid.as_bytes().into(),
    })
}

fn example(logical: Logical) -> &'static str {
    match logical {
        Logical::Decimal { .. } | Logical::BigDecimal => r#"a decimal such as "12.34""#,
        Logical::Uuid => r#"a UUID such as "123e4567-e89b-12d3-a456-426614174000""#,
        Logical::Duration => r#"a duration such as "P1M2DT3.5S""#,
        Logical::Date => r#"a date such as "2026-01-31""#,
        Logical::Time(_) => r#"a time of day such as "14:30:00""#,
        Logical::Timestamp(_) => r#"a time with Z or an offset, such as "2026-01-31T14:30:00Z""#,
        Logical::LocalTimestamp(_) => r#"a time without an offset, such as "2026-01-31T14:30:00""#,
    }
}
