//! [`Operators`]: plans the operators and functions whose types DataFusion would refuse.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr, RawScalarExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, when};
use datafusion::sql::sqlparser::ast::BinaryOperator::{
    Arrow, Divide, Eq, Gt, GtEq, LongArrow, Lt, LtEq, Minus, Modulo, Multiply, NotEq, Plus,
};
use klamm_sql_functions::{INTERVAL, as_interval, as_json, scale_interval};

use super::operands::is_span;
use super::untyped::{common_type, give_time_type, give_type};

#[derive(Debug)]
pub struct Operators {
    /// Otherwise a cast would misread a literal as a time in UTC.
    pub is_utc: bool,
}

impl ExprPlanner for Operators {
    fn plan_scalar(
        &self,
        mut call: RawScalarExpr,
        input: &DFSchema,
    ) -> Result<PlannerResult<RawScalarExpr>> {
        let name = call.func.name();
        // The result keeps the first argument's type and units.
        if let ("nullif", [value, other]) = (name, &call.args[..])
            && let (Ok(DataType::Date32), Ok(DataType::Timestamp(..)))
            | (Ok(INTERVAL | DataType::Duration(_)), _) =
                (value.get_type(input), other.get_type(input))
        {
            let is_equal = value.clone().eq(other.clone());
            return when(is_equal.is_not_true(), value.clone())
                .end()
                .map(PlannerResult::Planned);
        }
        let expected = match name {
            "coalesce" | "greatest" | "least" | "nullif" => {
                common_type(&call.args, input).map(|data_type| (data_type, 0..usize::MAX))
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
            let give = match data_type {
                DataType::Date32 => give_time_type,
                DataType::Timestamp(..) if self.is_utc => give_time_type,
                _ => give_type,
            };
            let arguments = call
                .args
                .iter_mut()
                .take(positions.end)
                .skip(positions.start);
            arguments.for_each(|argument| give(argument, &data_type));
        }
        Ok(PlannerResult::Original(call))
    }

    fn plan_binary_op(
        &self,
        mut expr: RawBinaryExpr,
        input: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let is_comparison = [Eq, NotEq, Lt, LtEq, Gt, GtEq].contains(&expr.op);
        if !is_comparison
            && ![Arrow, LongArrow, Plus, Minus, Multiply, Divide, Modulo].contains(&expr.op)
        {
            return Ok(PlannerResult::Original(expr));
        }
        let [left, right] = [&expr.left, &expr.right]
            .map(|operand| operand.get_type(input).unwrap_or(DataType::Null));
        let is_factor = |kind: &DataType| kind.is_numeric() || kind.is_null();
        let scale = |span: Expr, kind: DataType, operator, mut factor| {
            give_type(&mut factor, &DataType::Float64);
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
            Plus if matches!(left, DataType::Timestamp(..)) => {
                give_time_type(&mut expr.right, &INTERVAL)
            }
            Minus if left == DataType::Date32 => give_time_type(&mut expr.right, &left),
            _ if is_comparison && is_span(&left) => give_time_type(&mut expr.right, &left),
            _ if is_comparison && is_span(&right) => give_time_type(&mut expr.left, &right),
            _ if is_comparison => {}
            _ if left.is_numeric() => give_type(&mut expr.right, &left),
            _ if right.is_numeric() => give_type(&mut expr.left, &right),
            _ => {}
        }
        Ok(PlannerResult::Original(expr))
    }
}
