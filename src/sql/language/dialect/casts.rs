//! Prepares the operand of a cast, so that Arrow's cast gives PostgreSQL's result.

use datafusion::arrow::datatypes::DataType::{self, Decimal128};
use datafusion::functions::expr_fn::round;
use datafusion::logical_expr::{Expr, cast, lit};
use klamm_sql_data::DECIMAL_DIGITS_MAX;
use klamm_sql_functions::{
    INTERVAL, Precision, as_bytes, as_interval, as_items, as_text, in_digits, interval_in_units,
    rounding, within_real,
};

use super::kind::Kind;
use super::operands::Operand;
use super::operators::PLACES;

pub fn correct(value: &mut Operand, target: &DataType) {
    match (&value.data_type, target) {
        (_, DataType::Utf8) => to_text(value),
        (text, DataType::Binary) if text.is_string() => value.pass_to(as_bytes()),
        (text, DataType::List(_)) if text.is_string() => value.pass_to(as_items()),
        (text, &INTERVAL) if text.is_string() => value.pass_to(interval_in_units()),
        (DataType::Duration(_), &INTERVAL) => value.pass_to(as_interval()),
        // Like an integer, a quotient of integers counts milliseconds.
        (DataType::Float64, DataType::Timestamp(..)) if value.kind == Kind::Numeric => {
            value.cast_to(DataType::Int64)
        }
        (DataType::Float64, DataType::Float32) => value.pass_to(within_real()),
        (_, number) => correct_number(value, number),
    }
}

/// Arrow would cut off a fraction, and would take all binary digits of a double for decimal ones.
pub fn correct_number(value: &mut Operand, target: &DataType) {
    let precision = value.kind.precision();
    let is_double = value.data_type.is_floating()
        || (value.kind == Kind::Float && value.data_type.is_decimal());
    match (is_double, &value.data_type, target) {
        (true, ..) if target.is_integer() => {
            value.change(|number| rounding("round", precision).call(vec![number, lit(0.0)]))
        }
        (true, _, Decimal128(..)) => value.pass_to(in_digits(precision)),
        (_, Decimal128(_, 1..), _) if target.is_integer() => {
            value.change(|number| round(vec![number]))
        }
        _ => {}
    }
}

/// For `NUMERIC` without a precision.
pub fn to_decimal(value: &mut Operand) -> Expr {
    let target = match value.data_type {
        Decimal128(..) => return value.take(),
        ref integer if integer.is_integer() => Decimal128(DECIMAL_DIGITS_MAX, 0),
        _ => Decimal128(DECIMAL_DIGITS_MAX, PLACES),
    };
    correct_number(value, &target);
    cast(value.take(), target)
}

pub fn to_text(value: &mut Operand) {
    match &value.data_type {
        DataType::Float64 if value.kind != Kind::Float => {
            value.pass_to(in_digits(Precision::Numeric))
        }
        DataType::Null | DataType::Boolean | Decimal128(..) => {}
        plain if plain.is_string() || plain.is_integer() => {}
        _ => value.pass_to(as_text(value.kind == Kind::Local)),
    }
}
