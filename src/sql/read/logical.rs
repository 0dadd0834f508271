//! Logical types as columns, and their values as cells. All formats share this.

use klamm_converters::{Converted, Fault};
use klamm_sql_data::{DECIMAL_DIGITS_MAX, Field, TimeKind, Type, Value};
use klamm_value::{Decimal, Logical, Scalar, Typed, Unit};

use super::json;

/// Of a column whose values each have their own. The product of two still has 20 digits before the point.
const DEFAULT_SCALE: i8 = 9;

pub fn type_of(logical: Logical) -> Type {
    let digits_max = i32::from(DECIMAL_DIGITS_MAX);
    match logical {
        Logical::Decimal { scale: ..0, .. } => Type::Decimal(DECIMAL_DIGITS_MAX, 0),
        Logical::Decimal { precision, scale } if scale <= digits_max => {
            Type::Decimal(precision.clamp(scale.max(1), digits_max) as u8, scale as i8)
        }
        Logical::BigDecimal => Type::Decimal(DECIMAL_DIGITS_MAX, DEFAULT_SCALE),
        Logical::Date => Type::Date,
        Logical::Time(_) => Type::Time,
        Logical::Timestamp(_) | Logical::LocalTimestamp(_) => Type::Timestamp,
        Logical::Decimal { .. } | Logical::Uuid | Logical::Duration => Type::Text,
    }
}

/// A field that is stored as `stored`, and may have a logical type.
pub fn field(name: &str, stored: Type, logical: Option<Logical>) -> Field {
    let Some(logical) = logical else {
        return Field::new(name, stored);
    };
    Field {
        time_kind: match logical {
            Logical::Timestamp(_) => Some(TimeKind::Instant),
            Logical::LocalTimestamp(_) => Some(TimeKind::Local),
            _ => None,
        },
        parts: matches!(stored, Type::Struct(_)).then_some(stored),
        ..Field::new(name, type_of(logical))
    }
}

/// Whether the column takes what the value means. One that is declared otherwise takes what is stored.
#[inline]
pub fn applies(logical: Logical, column: &Type) -> bool {
    match logical {
        Logical::Decimal { .. } | Logical::BigDecimal => {
            !matches!(column, Type::Bytes | Type::Struct(_))
        }
        Logical::Uuid | Logical::Duration => false,
        _ => matches!(column, Type::Date | Type::Time | Type::Timestamp),
    }
}

/// Debezium's `VariableScaleDecimal`, as it is stored.
pub fn decimal_parts() -> Type {
    Type::of_fields([
        Field::new("scale", Type::Bigint),
        Field::new("value", Type::Bytes),
    ])
}

/// Takes a value of [`decimal_parts`].
pub fn join_decimal(parts: &Value<'_>) -> Option<Typed> {
    let [Value::Integer(scale), Value::Bytes(unscaled)] = parts.items() else {
        return None;
    };
    let (precision, scale) = (i32::MAX, (*scale).try_into().ok()?);
    Logical::Decimal { precision, scale }.read(Scalar::Bytes(unscaled))
}

/// Times are cut to microseconds, but decimals are never rounded.
#[inline]
pub fn convert(value: Option<Typed>, column: &Type) -> Converted<Value<'static>> {
    let micros = Unit::Micros;
    let cell = match (value, column) {
        (Some(Typed::Decimal(number)), _) => return decimal(&number, column),
        (Some(Typed::Date(days)), Type::Date) => Some(days.into()),
        (Some(Typed::Time(time)), Type::Time) => micros.count(time),
        (Some(time), Type::Timestamp) => time.since_epoch(micros),
        (Some(time), Type::Date) => time
            .since_epoch(micros)
            .map(|it| it.div_euclid(micros.per_day())),
        _ => None,
    };
    cell.map(Value::Integer).ok_or_else(|| {
        Fault::new(format!(
            "it is invalid, infinite or out of range for {column}; as TEXT, the column has what \
             is stored"
        ))
    })
}

fn decimal(number: &Decimal, column: &Type) -> Converted<Value<'static>> {
    let &Type::Decimal(precision, scale) = column else {
        return json::convert(&format!("\"{number}\""), column);
    };
    let too_many = |side| {
        Fault::new(format!(
            "it has more digits {side} the point than {column}: declare the column as in FROM topic AS t (name TYPE), or a nested one as (parent STRUCT<name TYPE>)"
        ))
    };
    let number = number
        .with_scale(scale.into())
        .map_err(|_| too_many("after"))?;
    let unscaled = i128::try_from(number.unscaled()).ok();
    let fitting = unscaled.filter(|it| it.unsigned_abs() < 10_u128.pow(precision.into()));
    fitting
        .map(Value::Decimal)
        .ok_or_else(|| too_many("before"))
}
