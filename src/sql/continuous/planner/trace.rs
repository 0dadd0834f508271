//! [`Clock`]: an event time, which can be traced from a query's result back to the query's inputs (ADR 0059).

use std::time::Duration;

use anyhow::Result;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, DFSchema, ExprSchema, plan_datafusion_err};
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, LogicalPlan, TableScan};
use datafusion::prelude::SessionConfig;
use klamm_sql_data::Type;
use klamm_sql_functions::{time_of, window_of};
use klamm_sql_language::{self as language, Sources, session_of};
use klamm_sql_read::{Metadata, Source};
use klamm_sql_topology::{Scan, identifier};

use super::clock::{column_of, in_input, in_records};
use super::{Plan, plan_scan};

/// The aggregates whose result is the value of one row.
const CHOOSING_CALLS: [&str; 4] = ["min", "max", "first_value", "last_value"];

/// An event time that is computed from each record of a topic.
#[derive(Clone)]
pub struct Clock {
    /// The topic.
    pub source: Source,
    /// By how much the time of a result can be behind this clock, if the clock was traced from a result.
    pub lag: Duration,
    table: TableScan,
    time: Expr,
}

impl Clock {
    pub(super) fn new(source: &Source, table: &TableScan, time: Expr) -> Clock {
        Clock {
            source: source.clone(),
            lag: Duration::ZERO,
            table: table.clone(),
            time,
        }
    }

    /// Whether it depends on no column but `_timestamp`.
    pub fn is_record_timestamp(&self) -> bool {
        (self.time.column_refs().iter())
            .all(|column| Metadata::named(&column.name) == Some(Metadata::Timestamp))
    }

    /// The scan that computes the time.
    pub fn scan(&self) -> Result<Scan> {
        let session = language::context(SessionConfig::new(), Default::default()).state();
        plan_scan(&session, &self.source, &self.table, Some(&self.time))
    }
}

impl Plan {
    /// The clocks of the inputs that tell how far the result has come by `clock`. Once each has reached a time, no further row of
    /// the result is older than that time minus the lag. `None` if the result's time isn't that of a single record.
    pub fn trace(&self, clock: &Clock, sources: &Sources) -> Option<Vec<Clock>> {
        let time = substitute(&clock.time, |column| {
            self.value_of(column, &clock.table.projected_schema)
        })?;
        let tracer = Tracer {
            sources,
            has_grace: self.delay.is_some(),
        };
        let mut clocks = tracer.follow(&time, &self.logical)?;
        // Rows wait for these.
        clocks.extend(self.clocks.iter().cloned());
        for traced in &mut clocks {
            traced.lag += clock.lag + self.delay.unwrap_or_default();
        }
        Some(clocks)
    }

    /// The value that a reader with this schema sees in a column of the result.
    fn value_of(&self, column: &Column, reader: &DFSchema) -> Option<Expr> {
        let (field, value) =
            (self.results.value.fields.iter().zip(&self.values)).find(|(field, _)| {
                field.name == column.name || identifier(&field.name) == column.name
            })?;
        match reader.field_from_column(column).ok()?.data_type() {
            read if read.is_nested() || *read == field.kind.to_arrow() => Some(value.clone()),
            read if *read == Type::Timestamp.to_arrow() => {
                time_of(value, self.logical.schema()).ok()
            }
            _ => None,
        }
    }
}

struct Tracer<'a> {
    sources: &'a Sources,
    has_grace: bool,
}

impl Tracer<'_> {
    /// `time` is in terms of the node's columns.
    fn follow(&self, time: &Expr, node: &LogicalPlan) -> Option<Vec<Clock>> {
        let index_of = |column: &Column| node.schema().maybe_index_of_column(column);
        match node {
            _ if !time.any_column_refs() => None,
            LogicalPlan::TableScan(table) => Some(vec![self.at_scan(time, table)?]),
            LogicalPlan::Aggregate(aggregate) => self.through_aggregate(time, aggregate),
            // The item of `hop` is followed to the call. Any other list fails at the scan.
            LogicalPlan::Unnest(unnest) => {
                let time = substitute(time, |column| {
                    let index = unnest.dependency_indices[index_of(column)?];
                    Some(column_of(&unnest.input, index))
                })?;
                self.follow(&time, &unnest.input)
            }
            LogicalPlan::Join(_) | LogicalPlan::AsOfJoin(_) | LogicalPlan::Window(_) => {
                let input = node.inputs().into_iter().find(|input| {
                    (time.column_refs().iter()).all(|column| input.schema().has_column(column))
                })?;
                self.follow(time, input)
            }
            _ => {
                let mut clocks = Vec::new();
                for (index, input) in node.inputs().into_iter().enumerate() {
                    clocks.extend(self.follow(&in_input(time, node, index)?, input)?);
                }
                Some(clocks)
            }
        }
    }

    fn through_aggregate(&self, time: &Expr, node: &Aggregate) -> Option<Vec<Clock>> {
        // The plan's delay includes the size of the window that has the grace.
        let mut included = Duration::ZERO;
        let time = substitute(time, |column| {
            let index = node.schema.maybe_index_of_column(column)?;
            let Some(key) = node.group_expr.get(index) else {
                return chosen_value(&node.aggr_expr[index - node.group_expr.len()]);
            };
            let key = key.clone().unalias();
            if self.has_grace
                && let Some([window, ..]) = in_records(&key, &node.input, self.sources).as_deref()
                && let Ok(Some((_, size))) = window_of(window)
            {
                included = micros(size);
            }
            Some(session_of(&key).map_or(&key, |(time, _)| time).clone())
        })?;
        let mut clocks = self.follow(&time, &node.input)?;
        for clock in &mut clocks {
            clock.lag = clock.lag.saturating_sub(included);
        }
        Some(clocks)
    }

    /// Replaces each window by its time, which is at most the window's size later.
    fn at_scan(&self, time: &Expr, table: &TableScan) -> Option<Clock> {
        let source = self.sources.get(table.table_name.table())?;
        let (schema, mut lag) = (&*table.projected_schema, Duration::ZERO);
        let time = time.clone().transform_up(|part| {
            let Some((time, size)) = window_of(&part)? else {
                return Ok(Transformed::no(part));
            };
            lag += micros(size);
            time_of(time, schema).map(Transformed::yes)
        });
        let time = time.ok()?.data.cast_to(&Type::Timestamp.to_arrow(), schema);
        let clock = Clock {
            lag,
            ..Clock::new(source, table, time.ok()?)
        };
        (!source.is_latest && clock.scan().is_ok()).then_some(clock)
    }
}

fn chosen_value(call: &Expr) -> Option<Expr> {
    match call.clone().unalias_nested().data {
        Expr::AggregateFunction(call) if CHOOSING_CALLS.contains(&call.func.name()) => {
            call.params.args.into_iter().next()
        }
        _ => None,
    }
}

/// `None` if a column has no replacement.
fn substitute(expr: &Expr, mut replacement: impl FnMut(&Column) -> Option<Expr>) -> Option<Expr> {
    let replaced = expr.clone().transform_up(|part| match &part {
        Expr::Column(column) => replacement(column)
            .map(Transformed::yes)
            .ok_or_else(|| plan_datafusion_err!("{column} has no replacement")),
        _ => Ok(Transformed::no(part)),
    });
    Some(replaced.ok()?.data)
}

fn micros(count: i64) -> Duration {
    Duration::from_micros(count.unsigned_abs())
}
