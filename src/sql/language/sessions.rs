//! `GROUP BY session(time, gap)`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, plan_err};
use datafusion::functions_aggregate::min_max::max_udaf;
use datafusion::functions_window::lead_lag::lag;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Aggregate, ColumnarValue, Expr, ExprFunctionExt, LogicalPlan, LogicalPlanBuilder,
    ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, WindowFrame, cast, ident,
    when,
};
use klamm_sql_data::Type;
use klamm_sql_functions::time_of;

const PREVIOUS: &str = "__previous_time";
const START: &str = "__session_start";

/// It only marks the place, and is volatile so that no optimisation moves it.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Session(Signature);

pub fn function() -> ScalarUDF {
    Session(Signature::user_defined(Volatility::Volatile)).into()
}

/// If it is a call of `session`, its time and its gap.
pub fn session_of(expr: &Expr) -> Option<(&Expr, &Expr)> {
    match expr {
        Expr::ScalarFunction(call) if call.name() == "session" => {
            call.args.first().zip(call.args.get(1))
        }
        Expr::Alias(alias) => session_of(&alias.expr),
        _ => None,
    }
}

/// Computes each row's session with window functions: it starts at the last row that came after a gap.
pub fn expand_sessions(
    plan: LogicalPlan,
    is_kept: impl Fn(&Aggregate) -> bool,
) -> Result<LogicalPlan> {
    let expand = |node| match &node {
        LogicalPlan::Aggregate(it) if !is_kept(it) => {
            Ok(expand(it)?.map_or(Transformed::no(node), Transformed::yes))
        }
        _ => Ok(Transformed::no(node)),
    };
    plan.transform_up_with_subqueries(expand).data()
}

fn expand(node: &Aggregate) -> Result<Option<LogicalPlan>> {
    let mut sessions = node
        .group_expr
        .iter()
        .enumerate()
        .filter_map(|(index, it)| Some((index, session_of(it)?)));
    let Some((column, (time, gap))) = sessions.next() else {
        return Ok(None);
    };
    let (time, mut keys) = (time_of(time, node.input.schema())?, node.group_expr.clone());
    keys.remove(column);
    let over = |function: Expr| {
        let sorted = function
            .partition_by(keys.clone())
            .order_by(vec![time.clone().sort(true, true)]);
        sorted.window_frame(WindowFrame::new(Some(false))).build()
    };
    let continues = time
        .clone()
        .lt_eq(ident(PREVIOUS) + cast(gap.clone(), DataType::Interval(IntervalUnit::MonthDayNano)));
    let starts = when(continues.is_not_true(), time.clone()).end()?;
    let input = LogicalPlanBuilder::from(node.input.clone())
        .window([over(lag(time.clone(), Some(1), None))?.alias(PREVIOUS)])?
        .window([over(WindowFunction::new(max_udaf(), vec![starts]).into())?.alias(START)])?
        .build()?;
    keys.insert(column, ident(START).alias(node.schema.field(column).name()));
    Ok(Some(LogicalPlan::Aggregate(Aggregate::try_new(
        Arc::new(input),
        keys,
        node.aggr_expr.clone(),
    )?)))
}

impl ScalarUDFImpl for Session {
    fn name(&self) -> &str {
        "session"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn coerce_types(&self, kinds: &[DataType]) -> Result<Vec<DataType>> {
        match kinds {
            [time, _] if time.is_integer() || !time.is_numeric() => Ok(vec![
                time.clone(),
                DataType::Interval(IntervalUnit::MonthDayNano),
            ]),
            _ => plan_err!("write session(time, gap), with a timestamp or whole milliseconds"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(Type::Timestamp.to_arrow())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        plan_err!("{MISPLACED_SESSION}")
    }
}

/// The message for a call of `session` outside of `GROUP BY`.
pub const MISPLACED_SESSION: &str = "session(time, gap) belongs in GROUP BY, once and on its own";
