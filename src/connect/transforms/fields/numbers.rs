//! Java's conversions between numbers, which wrap and truncate instead of failing.

use klamm_connect::{Decimal, Type, Value};
use num_bigint::BigInt;

/// A number or a boolean as another numeric type, or as a boolean. `None` for other values and types.
pub fn convert(value: &Value, target: &Type) -> Option<Value> {
    let (long, float, double) = match *value {
        Value::Boolean(flag) => from_long(flag.into()),
        Value::Float32(number) => (number as i64, number, number.into()),
        Value::Float64(number) => (number as i64, number as f32, number),
        Value::Decimal(ref number) => {
            let text = format!("{}e{}", number.unscaled(), -number.scale());
            (low_bits(number), text.parse().ok()?, text.parse().ok()?)
        }
        _ => from_long(value.as_i64()?),
    };
    // A float saturates at the range of an int32, and only then wraps to a smaller type.
    let int = match value {
        Value::Float32(_) | Value::Float64(_) => double as i32,
        _ => long as i32,
    };
    Some(match target {
        Type::Boolean => Value::Boolean(long != 0),
        Type::Int8 => Value::Int8(int as i8),
        Type::Int16 => Value::Int16(int as i16),
        Type::Int32 => Value::Int32(int),
        Type::Int64 => Value::Int64(long),
        Type::Float32 => Value::Float32(float),
        Type::Float64 => Value::Float64(double),
        _ => return None,
    })
}

fn from_long(number: i64) -> (i64, f32, f64) {
    (number, number as f32, number as f64)
}

/// The last 64 bits of the part before the point.
fn low_bits(number: &Decimal) -> i64 {
    let factor = BigInt::from(10).pow(number.scale().unsigned_abs());
    let whole = match number.scale() > 0 {
        true => number.unscaled() / factor,
        false => number.unscaled() * factor,
    };
    (whole & BigInt::from(u64::MAX))
        .iter_u64_digits()
        .next()
        .unwrap_or(0) as i64
}

/// Text as a number of this type, or as a boolean, which is false for anything but `true`.
pub fn parse(text: &str, target: &Type) -> Option<Value> {
    match target {
        Type::Boolean => Some(Value::Boolean(text.eq_ignore_ascii_case("true"))),
        Type::Int8 => text.parse().ok().map(Value::Int8),
        Type::Int16 => text.parse().ok().map(Value::Int16),
        Type::Int32 => text.parse().ok().map(Value::Int32),
        Type::Int64 => text.parse().ok().map(Value::Int64),
        Type::Float32 => float_text(text)?.parse().ok().map(Value::Float32),
        Type::Float64 => float_text(text)?.parse().ok().map(Value::Float64),
        _ => None,
    }
}

/// Java allows spaces around a float and a suffix for its type, but only one spelling of infinity and NaN.
fn float_text(text: &str) -> Option<&str> {
    let text = text.trim_matches(|c| c <= ' ');
    match text.trim_start_matches(['+', '-']) {
        "NaN" | "Infinity" => Some(text),
        unsigned if unsigned.starts_with(char::is_alphabetic) => None,
        _ => Some(text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text)),
    }
}
