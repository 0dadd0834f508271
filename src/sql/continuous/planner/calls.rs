//! Plans the calls of aggregate functions.

use anyhow::{Context, Result, bail, ensure};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment};
use datafusion::logical_expr::{Expr, ExprSchemable, lit, when};
use klamm_sql_functions::{Call, Function, Order};

/// Also returns the columns for [`Call::argument`].
pub fn plan_call(expr: &Expr, input: &DFSchema, rows_change: bool) -> Result<(Call, Vec<Expr>)> {
    let Expr::AggregateFunction(call) = expr.clone().unalias_nested().data else {
        bail!("this isn't supported: {expr}");
    };
    let (function, name, params) = (function_of(&call, input)?, call.func.name(), &call.params);
    let argument = params.args[0].clone();
    let (order, columns) = match (name, params.filter.as_deref().cloned()) {
        ("first_value" | "last_value" | "array_agg" | "string_agg", filter) => {
            ensure!(
                !function.is_extreme() || !params.order_by.is_empty(),
                "{name} needs an order, as in {name}(price ORDER BY _timestamp, _offset)"
            );
            let skips_null =
                name == "string_agg" || params.null_treatment == Some(NullTreatment::IgnoreNulls);
            let conditions = filter
                .into_iter()
                .chain(skips_null.then(|| argument.clone().is_not_null()));
            let columns = [argument, conditions.reduce(Expr::and).unwrap_or(lit(true))];
            let sorted_by = params.order_by.iter().map(|it| it.expr.clone());
            (
                Some(Order::of(&params.order_by, input)?),
                columns.into_iter().chain(sorted_by).collect(),
            )
        }
        (_, Some(condition)) => (None, vec![when(condition, argument).end()?]),
        (_, None) => (None, vec![argument]),
    };
    let keeps_values = match function {
        Function::Min | Function::Max => rows_change,
        Function::Percentile(_) | Function::Collect { .. } => true,
        _ => params.distinct,
    };
    Ok((
        Call {
            function,
            keeps_values,
            order,
        },
        columns,
    ))
}

fn function_of(call: &AggregateFunction, input: &DFSchema) -> Result<Function> {
    let (name, params, whole) = (
        call.func.name(),
        &call.params,
        Expr::AggregateFunction(call.clone()),
    );
    let unsupported = format!(
        "the aggregates are count, sum, avg, min, max, bool_and, bool_or, var, stddev, median, percentile_cont, first_value, \
         last_value, array_agg and string_agg, not {}",
        whole.human_display()
    );
    let (kind, constant) = match &params.args[..] {
        [only] => (only.get_type(input)?, None),
        [first, Expr::Literal(constant, _)] if name != "count" => {
            (first.get_type(input)?, Some(constant))
        }
        _ => bail!(unsupported),
    };
    if let Some(function) = Function::of_floats(name).filter(|_| kind == DataType::Float64) {
        return Ok(function);
    }
    let is_number = matches!(kind, DataType::Float64 | DataType::Decimal128(..));
    Ok(match (name, &kind, whole.get_type(input)?) {
        ("count", ..) => Function::Count,
        ("min" | "max", ..) if kind.is_nested() => bail!("{name} doesn't take lists or structs"),
        ("min" | "bool_and" | "first_value", ..) => Function::Min,
        ("max" | "bool_or" | "last_value", ..) => Function::Max,
        ("sum", DataType::Decimal128(..) | DataType::Decimal256(..), _) => Function::Sum,
        ("avg", DataType::Decimal128(_, before), DataType::Decimal128(_, after)) => {
            Function::Average((after - before).try_into()?)
        }
        ("sum" | "avg", DataType::Duration(_), _) => {
            bail!(
                "{name} takes an interval only as its seconds: write {name}(extract(epoch FROM …))"
            )
        }
        ("sum" | "avg", ..) => bail!("{name} needs numbers, not {kind}"),
        ("median", ..) if is_number && !params.distinct => Function::Percentile(0.5),
        ("percentile_cont", ..) if is_number && !params.distinct => match constant {
            Some(&ScalarValue::Float64(Some(fraction @ 0.0..=1.0))) => {
                match Order::of(&params.order_by, input)?.is_descending() {
                    true => Function::Percentile(1.0 - fraction),
                    false => Function::Percentile(fraction),
                }
            }
            _ => bail!("a percentile must be a constant from 0 to 1"),
        },
        ("array_agg" | "string_agg", ..) => {
            ensure!(
                !params.distinct
                    || params
                        .order_by
                        .iter()
                        .all(|it| it.expr.column_refs() == params.args[0].column_refs()),
                "with DISTINCT, {name} can only be sorted by its values"
            );
            let separator = constant
                .map(|it| it.try_as_str().context(unsupported))
                .transpose()?;
            Function::Collect {
                is_distinct: params.distinct,
                separator: separator.map(|it| it.unwrap_or_default().into()),
            }
        }
        _ => bail!(unsupported),
    })
}
