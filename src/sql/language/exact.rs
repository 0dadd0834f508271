//! Corrects or refuses what DataFusion would silently get wrong.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{
    DFSchema, JoinConstraint, JoinType, Result, ScalarValue, not_impl_err, plan_err,
};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, ExprSchemable, LogicalPlan, Projection, TryCast, cast, lit,
};
use datafusion::optimizer::AnalyzerRule;
use datafusion::sql::sqlparser::ast::{SetExpr, SetOperator, SetQuantifier};
use klamm_sql_data::Type;
use klamm_sql_functions::{MILLISECONDS, checked_function, exact_function};

/// A sum of decimals has ten digits more, as far as 128 bits allow.
const SUMMAND_DIGITS_MAX: u8 = 28;

/// DataFusion takes the common column from one side, even where that has no row.
pub fn check_join(node: &LogicalPlan, has_wildcard: bool) -> Result<TreeNodeRecursion> {
    let loses_keys = |kind: JoinType| kind.is_outer() && (kind != JoinType::Left || has_wildcard);
    match node {
        LogicalPlan::Join(join)
            if join.join_constraint == JoinConstraint::Using && loses_keys(join.join_type) =>
        {
            plan_err!(
                "this outer join needs ON instead of USING or NATURAL; coalesce(a.id, b.id) is the common column"
            )
        }
        _ => Ok(TreeNodeRecursion::Continue),
    }
}

/// DataFusion doesn't count duplicates in these.
pub fn check_set_operations(body: &SetExpr) -> Result<()> {
    match body {
        SetExpr::SetOperation {
            op,
            set_quantifier: SetQuantifier::All,
            ..
        } if *op != SetOperator::Union => not_impl_err!("{op} ALL"),
        SetExpr::SetOperation { left, right, .. } => {
            check_set_operations(left).and(check_set_operations(right))
        }
        _ => Ok(()),
    }
}

/// Without this, numbers wrap around in `+`, `-`, `*` and `sum`, `DISTINCT` in an aggregate tells -0 from 0, and a cast to
/// `TIMESTAMP` takes an integer for microseconds.
#[derive(Debug)]
pub struct ExactNumbers;

impl AnalyzerRule for ExactNumbers {
    fn name(&self) -> &str {
        "exact_numbers"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_with_subqueries(|node| rewrite_node(node, rewrite))
            .data()
    }
}

/// Rewrites each of the node's expressions. Its columns keep their names and types.
pub fn rewrite_node(
    plan: LogicalPlan,
    rewrite: fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let (input, output) = (merge_schema(&plan.inputs()), plan.schema().clone());
    let names = NamePreserver::new(&plan);
    let rewritten = plan.map_expressions(|expr| {
        let name = names.save(&expr);
        Ok(expr
            .transform_up(|it| rewrite(it, &input))?
            .update_data(|it| name.restore(it)))
    })?;
    if !rewritten.transformed
        || !matches!(
            rewritten.data,
            LogicalPlan::Aggregate(_) | LogicalPlan::Window(_)
        )
    {
        return Ok(rewritten);
    }
    // The wide sums get their types back, which fails if they don't fit.
    let plan = rewritten.data.recompute_schema()?;
    let columns = output
        .iter()
        .zip(plan.schema().fields())
        .map(|((table, field), found)| match Expr::from((table, field)) {
            column if found.data_type() == field.data_type() => column,
            column => cast(column, field.data_type().clone())
                .alias_qualified(table.cloned(), field.name()),
        });
    Ok(Transformed::yes(LogicalPlan::Projection(
        Projection::try_new(columns.collect(), plan.into())?,
    )))
}

fn rewrite(mut expr: Expr, input: &DFSchema) -> Result<Transformed<Expr>> {
    let (name, arguments, is_distinct) = match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            let is_integer = |it: &Expr| it.get_type(input).is_ok_and(|it| it.is_integer());
            let Some(function) =
                checked_function(*op).filter(|_| is_integer(left) && is_integer(right))
            else {
                return Ok(Transformed::no(expr));
            };
            return Ok(Transformed::yes(
                function.call(vec![std::mem::take(left), std::mem::take(right)]),
            ));
        }
        Expr::Cast(Cast { expr: time, field }) | Expr::TryCast(TryCast { expr: time, field })
            if *field.data_type() == Type::Timestamp.to_arrow()
                && time.get_type(input).is_ok_and(|it| it.is_integer()) =>
        {
            **time = cast(std::mem::take(time), MILLISECONDS);
            return Ok(Transformed::yes(expr));
        }
        Expr::Negative(number) if number.get_type(input).is_ok_and(|it| it.is_integer()) => {
            return rewrite(
                lit(ScalarValue::new_zero(&number.get_type(input)?)?) - std::mem::take(number),
                input,
            );
        }
        Expr::AggregateFunction(call) => (
            call.func.name(),
            &mut call.params.args,
            call.params.distinct,
        ),
        Expr::WindowFunction(call) => {
            let moves =
                !call.params.window_frame.start_bound.is_unbounded() && !call.params.distinct;
            let is_float = |it: &Expr| it.get_type(input).is_ok_and(|it| it == DataType::Float64);
            if let Some(exact) = exact_function(call.fun.name())
                .filter(|_| moves && call.params.args.iter().all(is_float))
            {
                call.fun = Arc::new(exact).into();
                return Ok(Transformed::yes(expr));
            }
            (call.fun.name(), &mut call.params.args, call.params.distinct)
        }
        _ => return Ok(Transformed::no(expr)),
    };
    let [argument] = &mut arguments[..] else {
        return Ok(Transformed::no(expr));
    };
    *argument = match (name, argument.get_type(input)?) {
        ("sum", kind) if kind.is_integer() => cast(
            argument.clone(),
            DataType::Decimal128(SUMMAND_DIGITS_MAX, 0),
        ),
        ("sum", DataType::Decimal128(digits, scale)) if digits > SUMMAND_DIGITS_MAX => {
            cast(argument.clone(), DataType::Decimal256(digits, scale))
        }
        (_, DataType::Float64) if is_distinct => argument.clone() + lit(0.0),
        _ => return Ok(Transformed::no(expr)),
    };
    Ok(Transformed::yes(expr))
}
