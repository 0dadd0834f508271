//! Corrections that depend on the operands' types, most of them for intervals.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions::expr_fn::{date_part, round};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, cast, lit, when};
use datafusion::optimizer::AnalyzerRule;
use klamm_sql_data::Type;
use klamm_sql_functions::in_days;

use crate::dialect::is_span;
use crate::exact::rewrite_node;

/// A year has 365.25 days, and its twelve months only 360.
const EXTRA_SECONDS_PER_YEAR: f64 = 5.25 * 86_400.0;

#[derive(Debug)]
pub struct Intervals;

impl ExprPlanner for Intervals {
    /// A date plus some hours is a timestamp. Arrow would drop the hours.
    fn plan_binary_op(
        &self,
        mut sum: RawBinaryExpr,
        input: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let may_have_hours = |it: &Expr| match it.as_literal() {
            Some(ScalarValue::IntervalMonthDayNano(Some(it))) => it.nanoseconds != 0,
            _ => it
                .get_type(input)
                .is_ok_and(|data_type| is_span(&data_type)),
        };
        let is_date = |it: &Expr| matches!(it.get_type(input), Ok(DataType::Date32));
        if may_have_hours(&sum.right) && is_date(&sum.left) {
            sum.left = cast(sum.left, Type::Timestamp.to_arrow());
        } else if is_date(&sum.right) && may_have_hours(&sum.left) {
            sum.right = cast(sum.right, Type::Timestamp.to_arrow());
        }
        Ok(PlannerResult::Original(sum))
    }
}

impl AnalyzerRule for Intervals {
    fn name(&self) -> &str {
        "intervals"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_with_subqueries(|node| rewrite_node(node, rewrite))
            .data()
    }
}

fn rewrite(mut expr: Expr, input: &DFSchema) -> Result<Transformed<Expr>> {
    if let Some(corrected) = correct_call(&expr, input) {
        return Ok(Transformed::yes(corrected));
    }
    // Arrow compares intervals field by field, so that 25 hours would be less than a day.
    let compared: Vec<&mut Expr> = match &mut expr {
        Expr::BinaryExpr(it) if it.op.negate().is_some() => vec![&mut it.left, &mut it.right],
        Expr::Between(it) => vec![&mut it.expr, &mut it.low, &mut it.high],
        Expr::InList(it) => it.list.iter_mut().chain([&mut *it.expr]).collect(),
        _ => return Ok(Transformed::no(expr)),
    };
    if !compared
        .iter()
        .all(|it| matches!(it.get_type(input), Ok(DataType::Interval(_))))
    {
        return Ok(Transformed::no(expr));
    }
    compared.into_iter().for_each(|it| *it = in_days(take(it)));
    Ok(Transformed::yes(expr))
}

fn correct_call(expr: &Expr, input: &DFSchema) -> Option<Expr> {
    let Expr::ScalarFunction(call) = expr else {
        return None;
    };
    let is_epoch = |part: &Expr| {
        part.as_literal()
            .is_some_and(|it| it.to_string().eq_ignore_ascii_case("epoch"))
    };
    Some(
        match (
            call.name(),
            &call.args[..],
            call.args.last()?.get_type(input).ok()?,
        ) {
            // The hours of a difference are those beyond its whole days.
            ("date_part", [part, span], DataType::Duration(_)) if !is_epoch(part) => {
                date_part(part.clone(), in_days(span.clone()))
            }
            ("date_part", [part, span], DataType::Interval(_)) if is_epoch(part) => {
                let years = cast(date_part(lit("year"), span.clone()), DataType::Float64);
                expr.clone() + years * lit(EXTRA_SECONDS_PER_YEAR)
            }
            (name @ ("greatest" | "least"), [one, other], DataType::Interval(_)) => {
                let is_longer = in_days(one.clone()).gt(in_days(other.clone()));
                let wins = is_longer
                    .eq(lit(name == "greatest"))
                    .or(other.clone().is_null());
                when(wins, one.clone()).otherwise(other.clone()).ok()?
            }
            // A double's digits end at about microseconds.
            ("to_timestamp", [seconds], DataType::Float64) => {
                let micros = cast(round(vec![seconds.clone() * lit(1e6)]), DataType::Int64);
                cast(
                    cast(micros, Type::Timestamp.to_arrow()),
                    expr.get_type(input).ok()?,
                )
            }
            _ => return None,
        },
    )
}
