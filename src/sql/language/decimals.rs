//! Keeps arithmetic on decimals exact. DataFusion reads `1.19` as a double, so `round(2.50 * 1.19, 2)` would lose a cent.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator::{Divide, Minus, Multiply, Plus};
use klamm_value::Decimal;

use crate::Dialect;

/// A double keeps this many digits of what was written.
const DIGITS_MAX: i32 = f64::DIGITS as i32;
/// More would leave a product too few digits before its point.
const SCALE_MAX: i32 = 9;

/// Makes a literal a decimal where it is added to, subtracted from or multiplied with one.
#[derive(Debug)]
pub struct DecimalLiterals(pub Dialect);

impl ExprPlanner for DecimalLiterals {
    fn plan_binary_op(
        &self,
        mut expr: RawBinaryExpr,
        input: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let is_decimal = |it: &Expr| matches!(it.get_type(input), Ok(DataType::Decimal128(..)));
        // In that dialect a quotient of decimals has only four more places, so a quotient with such a literal stays a double.
        for operand in [&mut expr.left, &mut expr.right] {
            let is_literal = |it: &Expr| Ok(it.as_literal().is_some() && is_decimal(it));
            if self.0 == Dialect::Second && expr.op == Divide && operand.exists(is_literal)? {
                *operand = cast(operand.clone(), DataType::Float64);
            }
        }
        let other = match expr.op {
            Plus | Minus | Multiply if is_decimal(&expr.left) => &mut expr.right,
            Plus | Minus | Multiply if is_decimal(&expr.right) => &mut expr.left,
            _ => return Ok(PlannerResult::Original(expr)),
        };
        let exact = other
            .clone()
            .transform_down(|it| Ok(with_decimals(it)))
            .data()?;
        if is_decimal(&exact) {
            *other = exact;
        }
        Ok(PlannerResult::Original(expr))
    }
}

/// Leaves quotients alone, which would have fewer digits as decimals.
fn with_decimals(expr: Expr) -> Transformed<Expr> {
    let is_exact = match &expr {
        Expr::Literal(ScalarValue::Float64(Some(number)), _) => {
            return decimal(*number).map_or(Transformed::no(expr), Transformed::yes);
        }
        Expr::BinaryExpr(it) => {
            matches!(it.op, Operator::Plus | Operator::Minus | Operator::Multiply)
        }
        Expr::ScalarFunction(call) => call.name() == "coalesce",
        other => matches!(other, Expr::Negative(_) | Expr::Case(_)),
    };
    match is_exact {
        true => Transformed::no(expr),
        false => Transformed::new(expr, false, TreeNodeRecursion::Jump),
    }
}

/// `None` if the number has too many digits.
pub fn decimal(number: f64) -> Option<Expr> {
    let exact: Decimal = number.to_string().parse().ok()?;
    let (digits, scale) = (exact.precision().max(exact.scale()), exact.scale());
    let unscaled = i128::try_from(exact.unscaled()).ok()?;
    (digits <= DIGITS_MAX && (0..=SCALE_MAX).contains(&scale)).then(|| {
        lit(ScalarValue::Decimal128(
            Some(unscaled),
            digits as u8,
            scale as i8,
        ))
    })
}
