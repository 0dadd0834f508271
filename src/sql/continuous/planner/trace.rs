//! [`Clock`]: an event time, which can be traced from a query's result back to the query's inputs (ADR 0059).

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, DFSchema, ExprSchema, plan_datafusion_err};
use datafusion::logical_expr::{
    Aggregate, Expr, ExprSchemable, LogicalPlan, TableScan, try_cast, when,
};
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

    /// The topic and the columns from which the time is computed.
    fn inputs(&self) -> (&str, BTreeSet<&str>) {
        let columns = self.time.column_refs().into_iter();
        (&self.source.topic, columns.map(Column::name).collect())
    }

    /// The scan that computes the time.
    pub fn scan(&self) -> Result<Scan> {
        let session = language::context(SessionConfig::new(), Default::default()).state();
        plan_scan(&session, &self.source, &self.table, Some(&self.time))
    }
}

impl Plan {
    /// The clocks of the inputs that tell how far the result has come by `clock`. Once each has reached a time, no further row of
    /// the result is older than that time minus the lag. `None` if that can't be told.
    pub fn trace(&self, clock: &Clock, sources: &Sources) -> Option<Vec<Clock>> {
        let time = substitute(&clock.time, |column| {
            self.value_of(column, &clock.table.projected_schema)
        })?;
        let tracer = Tracer {
            sources,
            has_grace: self.delay.is_some(),
        };
        let mut clocks = tracer.follow(&time, &self.logical)?;
        // Rows wait for the plan's own clocks, which say nothing about another time.
        let is_own = |traced: &Clock| {
            self.clocks
                .iter()
                .any(|own| own.inputs() == traced.inputs())
        };
        if tracer.has_grace && !clocks.iter().all(is_own) {
            return None;
        }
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
            read if *read != Type::Timestamp.to_arrow() => {
                Some(try_cast(value.clone(), read.clone()))
            }
            // As the decoder does, a text of digits counts milliseconds.
            read if field.kind == Type::Text => {
                let millis = try_cast(value.clone(), DataType::Int64);
                let time = time_of(&millis, self.logical.schema()).ok()?;
                let parsed = try_cast(value.clone(), read.clone());
                when(millis.is_not_null(), time).otherwise(parsed).ok()
            }
            _ => time_of(value, self.logical.schema()).ok(),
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
                self.to_inputs(time, node)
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

    /// For a node that passes on the columns of its inputs.
    fn to_inputs(&self, time: &Expr, node: &LogicalPlan) -> Option<Vec<Clock>> {
        let (columns, mut clocks) = (time.column_refs(), Vec::new());
        let is_in = |input: &LogicalPlan, column: &Column| input.schema().has_column(column);
        for input in node.inputs() {
            if columns.iter().all(|column| is_in(input, column)) {
                return self.follow(time, input);
            }
        }
        // As in `coalesce(a.time, b.time)`. With a grace, these times are within the plan's delay of each other.
        for input in node
            .inputs()
            .into_iter()
            .filter(|_| self.has_grace && columns.len() == 2)
        {
            let own = columns.iter().find(|column| is_in(input, column))?;
            let time = substitute(time, |_| Some(Expr::Column((*own).clone())))?;
            clocks.extend(self.follow(&time, input)?);
        }
        (clocks.len() >= 2 && node.inputs().len() == 2).then_some(clocks)
    }

    fn through_aggregate(&self, time: &Expr, node: &Aggregate) -> Option<Vec<Clock>> {
        let keys = Vec::from_iter(node.group_expr.iter().map(|key| key.clone().unalias()));
        let size_of = |key: &Expr| {
            let in_records = in_records(key, &node.input, self.sources)?;
            Some(micros(window_of(in_records.first()?).ok()??.1))
        };
        // The first window has the grace, so the plan's delay includes its size.
        let window =
            (keys.iter().filter(|_| self.has_grace)).find_map(|key| Some((key, size_of(key)?)));
        let mut included = Duration::ZERO;
        let time = substitute(time, |column| {
            let index = node.schema.maybe_index_of_column(column)?;
            let Some(key) = keys.get(index) else {
                return chosen_value(&node.aggr_expr[index - keys.len()]);
            };
            if let Some((_, size)) = window.filter(|(window, _)| *window == key) {
                included = size;
            }
            Some(session_of(key).map_or(key, |(time, _)| time).clone())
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
