//! Plans window functions, and `ORDER BY … LIMIT` as one of them.

use anyhow::{Context, Result, bail, ensure};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::functions_window::row_number::row_number;
use datafusion::logical_expr::expr::{
    AggregateFunction, NullTreatment, WindowFunction, WindowFunctionParams,
};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    self as logical, BinaryExpr, Expr, ExprFunctionExt, ExprSchemable, LogicalPlan,
    LogicalPlanBuilder, WindowFrameBound, WindowFrameUnits, WindowFunctionDefinition, cast, ident,
    lit,
};
use klamm_sql_data::{MICROS_PER_DAY, Type, Value, value_at};
use klamm_sql_functions::{Order, interval_micros};
use klamm_sql_operators::{Bound, Check, Frame, FrameFunction, Over, Rank, RankLimit, WindowCall};
use klamm_sql_topology::{Flow, Operator};

use super::calls::plan_call;
use super::trends::{Trend, trends};
use super::{LIMITS, Planner, columns_of};

impl Planner<'_> {
    /// `filter` is the condition that follows it, which may limit a rank.
    pub(super) fn over(&mut self, node: &logical::Window, filter: Option<&Expr>) -> Result<Flow> {
        let (functions, schema) = (functions_of(node)?, node.input.schema());
        let WindowFunctionParams {
            partition_by,
            order_by,
            ..
        } = &functions[0].params;
        let mut columns =
            Vec::from_iter(columns_of(schema).chain(order_by.iter().map(|it| it.expr.clone())));
        let calls = functions
            .iter()
            .map(|it| plan_window_call(it, &mut columns, schema))
            .collect::<Result<Vec<_>>>()?;

        let looks_ahead = calls
            .iter()
            .flat_map(WindowCall::bounds)
            .any(|it| it.is_ahead());
        let is_time = |it: &&Expr| {
            it.get_type(schema)
                .is_ok_and(|it| it == Type::Timestamp.to_arrow())
        };
        let time = order_by
            .first()
            .filter(|it| it.asc && !looks_ahead)
            .map(|it| &it.expr);
        let time = time.filter(|it| is_time(it) && self.has_grace_for(it, &node.input));
        let (keys, width) = (partition_by.len(), schema.fields().len());
        let input = self.input(&node.input, partition_by, &columns, time)?;
        let order = Order::of(order_by, schema)?;
        // If a row moves up to its peers, the dense ranks of all later rows improve.
        let keeps_others = |rank| {
            input.changes.is_some()
                && (rank == Rank::Dense || !only_move_up(&input, keys, width, &order))
        };
        let over = Over {
            width,
            limit: filter.and_then(|it| rank_limit(it, &calls, &node.schema, keeps_others)),
            order,
            calls,
            grace: time.and_then(|_| self.use_grace(0)),
            limits: LIMITS,
        };
        let changes = over.grace.is_none().then_some(
            "those of OVER and LIMIT do, unless they are sorted by a TIMESTAMP directly from \
             records (cast a number or a text), look only back, and have WITH (grace = '…')",
        );
        let input = input.checked(&[Check::Key(keys + width..keys + width + order_by.len())]);
        Ok(self.stateful(
            Operator::Over(over),
            keys,
            vec![input],
            &node.schema,
            changes,
        ))
    }
}

/// Whether a change never takes a row out of its partition, or to a later place.
fn only_move_up(rows: &Flow, keys: usize, width: usize, order: &Order) -> bool {
    trends(rows).is_some_and(|trends| {
        let mut sorted_by = trends[keys + width..].iter().zip(&order.0);
        trends[..keys].iter().all(|it| *it == Trend::Constant)
            && sorted_by.all(|(trend, order)| {
                matches!(
                    (trend, order.descending),
                    (Trend::Constant, _) | (Trend::Growing, true)
                )
            })
    })
}

fn functions_of(node: &logical::Window) -> Result<Vec<WindowFunction>> {
    let function = |expr: &Expr| match expr.clone().unalias_nested().data {
        Expr::WindowFunction(function) => Ok(*function),
        _ => bail!("this isn't supported: {expr}"),
    };
    let all = node
        .window_expr
        .iter()
        .map(function)
        .collect::<Result<Vec<_>>>()?;
    let first = &all[0].params;
    ensure!(
        all.iter()
            .all(|it| it.params.partition_by == first.partition_by
                && it.params.order_by == first.order_by),
        "these windows sort by the same columns, but differ in PARTITION BY: put one into a \
         subquery"
    );
    Ok(all)
}

/// Adds the call's arguments to the columns.
fn plan_window_call(
    WindowFunction { fun, params }: &WindowFunction,
    columns: &mut Vec<Expr>,
    input: &DFSchema,
) -> Result<WindowCall> {
    let (name, column) = (fun.name(), columns.len());
    ensure!(
        !params.distinct && params.null_treatment != Some(NullTreatment::IgnoreNulls),
        "DISTINCT and IGNORE NULLS aren't supported with OVER"
    );
    let (function, arguments) = match (name, fun) {
        ("row_number", _) => return Ok(WindowCall::Rank(Rank::RowNumber)),
        ("rank", _) => return Ok(WindowCall::Rank(Rank::WithGaps)),
        ("dense_rank", _) => return Ok(WindowCall::Rank(Rank::Dense)),
        ("lag" | "lead", _) => {
            let rows = params
                .args
                .get(1)
                .map_or(Some(1), integer_of)
                .with_context(|| format!("{name} needs a constant number of rows"))?;
            let default = params
                .args
                .get(2)
                .cloned()
                .unwrap_or(lit(ScalarValue::Null));
            columns.extend([
                params.args[0].clone(),
                cast(default, params.args[0].get_type(input)?),
            ]);
            return Ok(WindowCall::Shift {
                column,
                rows: if name == "lag" { -rows } else { rows },
            });
        }
        ("first_value", _) => (FrameFunction::First, params.args.clone()),
        ("last_value", _) => (FrameFunction::Last, params.args.clone()),
        (_, WindowFunctionDefinition::AggregateUDF(function)) => {
            let plain = AggregateFunction::new_udf(
                function.clone(),
                params.args.clone(),
                false,
                params.filter.clone(),
                Vec::new(),
                None,
            );
            let (call, arguments) = plan_call(&Expr::AggregateFunction(plain), input, false)?;
            ensure!(!call.keeps_values, "{name} needs GROUP BY instead of OVER");
            (FrameFunction::Aggregate(call), arguments)
        }
        _ => bail!(
            "OVER takes row_number, rank, dense_rank, lag, lead, first_value, last_value and \
             aggregates, not {name}"
        ),
    };
    columns.extend(arguments);
    let end = bound_of(&params.window_frame.end_bound, params, input)?.with_context(|| {
        format!(
            "each row would change {name} for all others: give OVER an ORDER BY and a frame that \
             ends, or join with a GROUP BY"
        )
    })?;
    let frame = Frame {
        start: bound_of(&params.window_frame.start_bound, params, input)?,
        end,
    };
    Ok(WindowCall::Framed {
        column,
        frame,
        function,
    })
}

/// `None` for `UNBOUNDED`.
fn bound_of(
    bound: &WindowFrameBound,
    params: &WindowFunctionParams,
    input: &DFSchema,
) -> Result<Option<Bound>> {
    let (offset, units) = match (bound, params.window_frame.units) {
        _ if bound.is_unbounded() => return Ok(None),
        (WindowFrameBound::CurrentRow, WindowFrameUnits::Rows) => return Ok(Some(Bound::Rows(0))),
        (WindowFrameBound::CurrentRow, _) => return Ok(Some(Bound::Peers)),
        (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset), units) => {
            (offset, units)
        }
    };
    let following = match units {
        WindowFrameUnits::Rows => integer_of(&lit(offset.clone())).map(Bound::Rows),
        WindowFrameUnits::Range => {
            distance_of(offset, &params.order_by[0].expr.get_type(input)?).map(Bound::Distance)
        }
        WindowFrameUnits::Groups => None,
    };
    let following = following
        .context("a frame takes ROWS, or a RANGE of numbers or of times without months")?;
    Ok(Some(match bound {
        WindowFrameBound::Preceding(_) => following.mirrored(),
        _ => following,
    }))
}

fn distance_of(offset: &ScalarValue, sorted_by: &DataType) -> Option<Value<'static>> {
    let ScalarValue::IntervalMonthDayNano(Some(interval)) = offset else {
        return value_at(&offset.cast_to(sorted_by).ok()?.to_array().ok()?, 0)
            .ok()
            .filter(Value::is_finite);
    };
    match (interval_micros(*interval)?, sorted_by) {
        (micros, DataType::Date32) => Some(Value::Integer(micros / MICROS_PER_DAY)),
        (micros, kind) => (*kind == Type::Timestamp.to_arrow()).then_some(Value::Integer(micros)),
    }
}

fn integer_of(expr: &Expr) -> Option<i64> {
    let number = match expr.as_literal()? {
        ScalarValue::Decimal128(Some(number), _, 0) => i64::try_from(*number).ok(),
        other => value_at(&other.to_array().ok()?, 0).ok()?.as_integer(),
    };
    number.filter(|it| *it > i64::MIN)
}

fn rank_limit(
    filter: &Expr,
    calls: &[WindowCall],
    results: &DFSchema,
    keeps_others: impl Fn(Rank) -> bool,
) -> Option<RankLimit> {
    let ranks = calls.iter().map(|call| {
        if let WindowCall::Rank(rank) = call {
            Some(*rank)
        } else {
            None
        }
    });
    let ranks: Vec<_> = ranks.collect::<Option<_>>()?;
    split_conjunction(filter).into_iter().find_map(|condition| {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
            return None;
        };
        // Ranks are unsigned, so they are compared as decimals.
        let left = if let Expr::Cast(it) = &**left {
            &it.expr
        } else {
            left
        };
        let column = results.maybe_index_of_column(left.try_as_col()?)?;
        let rank = ranks[(column + calls.len()).checked_sub(results.fields().len())?];
        let highest = match op {
            logical::Operator::Eq | logical::Operator::LtEq => integer_of(right)?,
            logical::Operator::Lt => integer_of(right)? - 1,
            _ => return None,
        };
        Some(RankLimit {
            rank,
            highest,
            keeps_others: keeps_others(rank),
        })
    })
}

/// Replaces a limit of sorted rows by a filter on their numbers.
pub fn limit_as_rank(node: LogicalPlan) -> datafusion::common::Result<Transformed<LogicalPlan>> {
    const NUMBER: &str = "__row_number";
    let LogicalPlan::Limit(limit) = &node else {
        return Ok(Transformed::no(node));
    };
    // A projection removes the columns that were only needed for sorting.
    let (sorted, columns) = match &*limit.input {
        LogicalPlan::Projection(it) => (&*it.input, it.expr.clone()),
        other => (other, columns_of(other.schema()).collect()),
    };
    let (skip, fetch) = (
        limit.skip.as_deref().map_or(Some(0), integer_of),
        limit.fetch.as_deref().and_then(integer_of),
    );
    let (LogicalPlan::Sort(sort), Some(skip @ 0..), Some(fetch @ 0..)) = (sorted, skip, fetch)
    else {
        return Ok(Transformed::no(node));
    };
    let is_wanted =
        ident(NUMBER).between(lit(skip as u64 + 1), lit(skip.saturating_add(fetch) as u64));
    let ranked = LogicalPlanBuilder::from(sort.input.clone())
        .window([row_number()
            .order_by(sort.expr.clone())
            .build()?
            .alias(NUMBER)])?
        .filter(is_wanted)?
        .project(columns)?;
    ranked.build().map(Transformed::yes)
}
