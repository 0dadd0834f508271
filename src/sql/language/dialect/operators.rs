//! Corrects operators. A function here either returns the expression that replaces the operator, or changes the operands.

use datafusion::arrow::datatypes::DataType::{self, Decimal128, Decimal256};
use datafusion::logical_expr::{Expr, Operator, binary_expr, cast, lit};
use klamm_sql_data::{DECIMAL_DIGITS_MAX, Type};
use klamm_sql_functions::{INTERVAL, across_lines, arithmetic, as_bytes, as_interval};

use super::casts::to_text;
use super::kind::Kind;
use super::operands::Operand;

/// The places after the point of a decimal that has no end, such as a quotient.
pub const PLACES: i8 = 16;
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
            let function = arithmetic(operator, kind.precision())?;
            // `a + b + c` becomes one call, since planning takes cubic time in the depth of calls.
            let mut arguments = match left.take() {
                Expr::ScalarFunction(call) if *call.func == function => call.args,
                first => vec![first],
            };
            arguments.push(right.take());
            return Some(function.call(arguments));
        }
        (Divide, Decimal128(..)) => return Some(with_wide_decimals(left, Divide, right)),
        (Multiply, Decimal128(_, places)) if *places > PLACES && has_many_places(left, right) => {
            return Some(with_wide_decimals(left, Multiply, right));
        }
        (Plus | Minus, _) => {
            prepare_time(left, &right.data_type.clone());
            prepare_time(right, &left.data_type.clone());
        }
        // Beside a text that isn't a literal, bytes become text.
        (StringConcat, _)
            if (left.data_type.is_binary() || right.data_type.is_binary())
                && !is_text(left)
                && !is_text(right) =>
        {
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

fn is_text(part: &Operand) -> bool {
    part.data_type.is_string() && part.text().is_none()
}

/// Arrow's negation would give NaN a sign.
pub fn negate(number: &mut Operand) -> Option<Expr> {
    let multiply = arithmetic(Operator::Multiply, number.kind.precision())
        .filter(|_| number.data_type == DataType::Float64)?;
    Some(multiply.call(vec![number.take(), lit(-1.0)]))
}

/// Whether their exact product would have too few digits before its point.
fn has_many_places(left: &Operand, right: &Operand) -> bool {
    places_of(left).max(places_of(right)) >= PLACES
}

fn places_of(number: &Operand) -> i8 {
    match number.data_type {
        Decimal128(_, places) => places,
        _ => 0,
    }
}

/// Computes with 256 bits, and rounds the result.
fn with_wide_decimals(left: &mut Operand, operator: Operator, right: &mut Operand) -> Expr {
    let (left_places, right_places) = (places_of(left), places_of(right));
    // Arrow gives a quotient four more places than its dividend.
    let (left_places, places) = match operator {
        Operator::Divide => (left_places.max(PLACES), left_places.max(PLACES)),
        _ => (left_places, left_places.max(right_places)),
    };
    left.cast_to(Decimal256(WIDE_DIGITS, left_places));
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
        // Only a date plus an interval, which was a date in release 0.4.0, gets this far with a number of days.
        (DataType::Timestamp(..), days) if days.is_integer() => operand.cast_to(DataType::Date32),
        (DataType::Duration(_), &INTERVAL) => operand.pass_to(as_interval()),
        _ => {}
    }
}
