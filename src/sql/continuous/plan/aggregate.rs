//! Plans `GROUP BY`.

use anyhow::{bail, ensure, Result};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{self as logical, when, Expr, ExprSchemable};

use super::{clock, Flow, Origin, Planner};
use crate::continuous::operators::{Aggregate, Call, Function, Window};
use crate::continuous::step::Step;
use crate::language::{window_of, Kind};

impl Planner<'_> {
    pub(super) fn aggregate(&mut self, node: &logical::Aggregate) -> Result<Flow> {
        let mut columns = Vec::from_iter(node.group_expr.iter().map(|it| it.clone().unalias()));
        let (keys, window) = (columns.len(), self.find_window(&columns, node)?);
        let input = self.flow(&node.input, window.map(|it| &columns[it.column]))?;
        let (mut calls, mut checks) = (Vec::new(), vec![Step::CheckKey(0..keys)]);
        checks.extend(window.map(|it| Step::CheckTime(it.column)));
        for expr in &node.aggr_expr {
            let (call, argument) = plan_call(expr, node.input.schema(), input.changes.is_some())?;
            checks.extend(
                call.keeps_values
                    .then_some(Step::CheckKey(columns.len()..columns.len() + 1)),
            );
            calls.push(call);
            columns.push(argument);
        }
        let changes = match window {
            Some(Window { is_final: true, .. }) => None,
            _ if calls.is_empty() => input.changes,
            _ => Some("an aggregate's do, unless it has a window and WITH (grace = '…')"),
        };
        self.uses_grace |= window.is_some();
        let input = checks.into_iter().fold(
            input.then(self.projection(&columns, node.input.schema())?),
            Flow::then,
        );
        Ok(Flow::new(
            Origin::Aggregate(Aggregate { calls, window }, keys, input),
            changes,
        ))
    }

    fn find_window(&self, keys: &[Expr], node: &logical::Aggregate) -> Result<Option<Window>> {
        for (column, key) in keys.iter().enumerate() {
            let in_records = clock::in_records(key, &node.input, self.sources).unwrap_or_default();
            let sizes = in_records
                .iter()
                .map(|it| Ok(window_of(it)?.map(|(_, size)| size)));
            let largest = sizes
                .collect::<Result<Option<Vec<_>>>>()?
                .into_iter()
                .flatten()
                .max();
            if let Some((size_micros, grace)) = largest.zip(self.grace) {
                return Ok(Some(Window {
                    column,
                    size_micros,
                    grace,
                    is_final: self.kind == Kind::Stream,
                }));
            }
        }
        Ok(None)
    }
}

/// Also returns its argument, which is null for the rows that don't count.
fn plan_call(expr: &Expr, input: &DFSchema, rows_change: bool) -> Result<(Call, Expr)> {
    let Expr::AggregateFunction(AggregateFunction { func, params }) =
        expr.clone().unalias_nested().data
    else {
        bail!("this isn't supported: {expr}");
    };
    let unsupported = format!(
        "the aggregates are count, sum, avg, min, max, bool_and and bool_or of one value, not {}",
        expr.human_display()
    );
    let [argument] = &params.args[..] else {
        bail!(unsupported)
    };
    let (kind, result) = (argument.get_type(input)?, expr.get_type(input)?);
    let function = match (func.name(), &kind, &result) {
        ("count", ..) => Function::Count,
        ("min" | "bool_and", ..) => Function::Min,
        ("max" | "bool_or", ..) => Function::Max,
        ("sum", DataType::Float64 | DataType::Decimal128(..) | DataType::Decimal256(..), _) => {
            Function::Sum
        }
        ("avg", DataType::Float64, _) => Function::Average(0),
        ("avg", DataType::Decimal128(_, before), DataType::Decimal128(_, after)) => {
            Function::Average((after - before).try_into()?)
        }
        ("sum" | "avg", ..) => bail!("{} needs numbers, not {kind}", func.name()),
        _ => bail!(unsupported),
    };
    let is_extreme = matches!(function, Function::Min | Function::Max);
    ensure!(
        !(is_extreme && kind.is_nested()),
        "{} doesn't take lists or structs",
        func.name()
    );
    let argument = match params.filter {
        Some(condition) => when(*condition, argument.clone()).end()?,
        None => argument.clone(),
    };
    let keeps_values = if is_extreme {
        rows_change
    } else {
        params.distinct
    };
    Ok((
        Call {
            function,
            keeps_values,
        },
        argument,
    ))
}
