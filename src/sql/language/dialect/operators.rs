//! Corrects operators. A function here either returns the expression that replaces the operator, or changes the operands.

use datafusion::arrow::datatypes::DataType::{self, Decimal128, Decimal256};
use datafusion::logical_expr::{Expr, Operator, binary_expr, cast, lit};
use klamm_sql_data::{DECIMAL_DIGITS_MAX, Type};
use klamm_sql_functions::{INTERVAL, across_lines, arithmetic, as_bytes, as_interval};

use super::casts::to_text;
use super::kind::Kind;
use super::operands::{Operand, take_all};

/// The places after the point of a decimal that has no end, such as a quotient.
pub const PLACES: i8 = 16;
/// A product with more places would have too few digits before its point.
const PRODUCT_PLACES_MAX: i8 = 20;
const WIDE_DIGITS: u8 = 76;

pub fn correct(
    operator: Operator,
    operands: &mut [Operand],
    result: &DataType,
    kind: Kind,
) -> Option<Expr> {
    use Operator::*;
    let [left, right] = operands else { return None };
    let is_fraction = result.is_integer() && operator == Divide && kind >= Kind::Numeric;
    match (operator, result) {
        _ if *result == DataType::Float64 || is_fraction => {
            return Some(arithmetic(operator, kind.precision())?.call(take_all(operands)));
        }
        (Divide, Decimal128(..)) => return Some(with_wide_decimals(left, Divide, right)),
        (Multiply, Decimal128(_, places)) if *places > PRODUCT_PLACES_MAX => {
            return Some(with_wide_decimals(left, Multiply, right));
        }
        (Plus | Minus, _) => {
            prepare_time(left, &right.data_type.clone());
            prepare_time(right, &left.data_type.clone());
        }
        (StringConcat, _) if left.data_type.is_binary() || right.data_type.is_binary() => {
            operands
                .iter_mut()
                .filter(|part| part.text().is_some())
                .for_each(|literal| literal.pass_to(as_bytes()));
        }
        (StringConcat, _) if left.data_type.is_string() || right.data_type.is_string() => {
            operands.iter_mut().for_each(to_text)
        }
        (RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch, _) => {
            right.pass_to(across_lines())
        }
        _ => {}
    }
    None
}

/// Arrow's negation would give NaN a sign.
pub fn negate(number: &mut Operand) -> Option<Expr> {
    let multiply = arithmetic(Operator::Multiply, number.kind.precision())
        .filter(|_| number.data_type == DataType::Float64)?;
    Some(multiply.call(vec![number.take(), lit(-1.0)]))
}

/// Computes with 256 bits, and rounds the result.
fn with_wide_decimals(left: &mut Operand, operator: Operator, right: &mut Operand) -> Expr {
    let [left_places, right_places] = [&*left, &*right].map(|operand| match operand.data_type {
        Decimal128(_, places) => places,
        _ => 0,
    });
    let places = left_places.max(PLACES);
    // Arrow gives a quotient four more places than its dividend.
    left.cast_to(Decimal256(
        WIDE_DIGITS,
        if operator == Operator::Divide {
            places
        } else {
            left_places
        },
    ));
    right.cast_to(Decimal256(WIDE_DIGITS, right_places));
    cast(
        binary_expr(left.take(), operator, right.take()),
        Decimal128(DECIMAL_DIGITS_MAX, places),
    )
}

/// A date that is added to an interval, or subtracted from a timestamp, is its midnight.
fn prepare_time(operand: &mut Operand, other: &DataType) {
    match (&operand.data_type, other) {
        (DataType::Date32, DataType::Interval(_) | DataType::Timestamp(..)) => {
            operand.cast_to(Type::Timestamp.to_arrow())
        }
        (DataType::Duration(_), &INTERVAL) => operand.pass_to(as_interval()),
        _ => {}
    }
}
