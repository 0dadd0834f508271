//! [`Operators`]: plans the operators and functions whose types DataFusion would refuse.

use std::mem::take;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr, RawScalarExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, cast};
use datafusion::sql::sqlparser::ast::BinaryOperator::{
    Arrow, Divide, LongArrow, Minus, Modulo, Multiply, Plus,
};
use klamm_sql_functions::{as_interval, as_json, scale_interval};

use crate::decimals::decimal;

#[derive(Debug)]
pub struct Operators;

impl ExprPlanner for Operators {
    fn plan_scalar(
        &self,
        mut call: RawScalarExpr,
        input: &DFSchema,
    ) -> Result<PlannerResult<RawScalarExpr>> {
        let name = call.func.name();
        let of_others = call
            .args
            .iter()
            .filter(|argument| !is_untyped(argument))
            .find_map(|argument| argument.get_type(input).ok());
        let expected = match name {
            "coalesce" | "greatest" | "least" | "nullif" => {
                of_others.map(|data_type| (data_type, 0..usize::MAX))
            }
            "left" | "lpad" | "repeat" | "right" | "round" | "rpad" | "trunc" => {
                Some((DataType::Int64, 1..2))
            }
            "split_part" => Some((DataType::Int64, 2..3)),
            // They are unsigned, which other functions don't take.
            "array_length" | "array_ndims" | "array_position" | "cardinality" => {
                return call
                    .func
                    .call(call.args)
                    .cast_to(&DataType::Int32, input)
                    .map(PlannerResult::Planned);
            }
            _ => None,
        };
        if let Some((data_type, positions)) = expected {
            call.args
                .iter_mut()
                .take(positions.end)
                .skip(positions.start)
                .for_each(|argument| give_type(argument, &data_type));
        }
        Ok(PlannerResult::Original(call))
    }

    fn plan_binary_op(
        &self,
        mut expr: RawBinaryExpr,
        input: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if ![Arrow, LongArrow, Plus, Minus, Multiply, Divide, Modulo].contains(&expr.op) {
            return Ok(PlannerResult::Original(expr));
        }
        let [left, right] = [&expr.left, &expr.right]
            .map(|operand| operand.get_type(input).unwrap_or(DataType::Null));
        let is_span =
            |kind: &DataType| matches!(kind, DataType::Interval(_) | DataType::Duration(_));
        let is_factor = |kind: &DataType| kind.is_numeric() || kind.is_null();
        let scale = |span: Expr, kind: DataType, operator, factor| {
            let interval = match kind {
                DataType::Duration(_) => as_interval().call(vec![span]),
                _ => span,
            };
            Ok(PlannerResult::Planned(
                scale_interval(operator).call(vec![interval, factor]),
            ))
        };
        match expr.op {
            Multiply if is_span(&left) && is_factor(&right) => {
                return scale(expr.left, left, Operator::Multiply, expr.right);
            }
            Multiply if is_factor(&left) && is_span(&right) => {
                return scale(expr.right, right, Operator::Multiply, expr.left);
            }
            Divide if is_span(&left) && is_factor(&right) => {
                return scale(expr.left, left, Operator::Divide, expr.right);
            }
            Arrow | LongArrow if left.is_nested() => expr.left = as_json().call(vec![expr.left]),
            Arrow | LongArrow => {}
            _ if left.is_numeric() => give_type(&mut expr.right, &left),
            _ if right.is_numeric() => give_type(&mut expr.left, &right),
            _ => {}
        }
        Ok(PlannerResult::Original(expr))
    }
}

/// A literal in quotes and a parameter get their types from where they are used.
fn is_untyped(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Literal(ScalarValue::Utf8(_) | ScalarValue::Null, _)
            | Expr::Placeholder(Placeholder { field: None, .. })
    )
}

fn give_type(expr: &mut Expr, data_type: &DataType) {
    match expr {
        Expr::Placeholder(Placeholder {
            field: field @ None,
            ..
        }) => *field = Some(Field::new("", data_type.clone(), true).into()),
        // The other operand's places mustn't round it.
        Expr::Literal(ScalarValue::Utf8(Some(text)), _)
            if matches!(data_type, DataType::Decimal128(..)) =>
        {
            if let Some(number) = text.trim().parse().ok().and_then(decimal) {
                *expr = number;
            }
        }
        Expr::Literal(ScalarValue::Utf8(_), _)
            if data_type.is_numeric() || *data_type == DataType::Boolean =>
        {
            *expr = cast(take(expr), data_type.clone())
        }
        _ => {}
    }
}
