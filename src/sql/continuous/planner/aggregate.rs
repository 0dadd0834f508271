//! Plans `GROUP BY`.

use anyhow::{Result, bail, ensure};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{self as logical, Expr};
use klamm_sql_functions::{instant_and_zone, interval_micros, time_of, window_of};
use klamm_sql_language::{Kind, session_of};
use klamm_sql_operators::{Aggregate, Check, MergingSessions, Sessions, Window};
use klamm_sql_topology::{Flow, Operator, Panes};

use super::calls::plan_call;
use super::{Planner, clock, panes};

const CHANGES: &str = "an aggregate's do, unless it has a window directly on records and WITH (grace = '…'); a \
     window over a join needs the joined rows in a stream of their own";

/// These keep no values while rows are only added.
const MERGED_CALLS: [&str; 7] = [
    "count",
    "sum",
    "avg",
    "min",
    "max",
    "first_value",
    "last_value",
];

impl Planner<'_> {
    pub(super) fn aggregate(&mut self, node: &logical::Aggregate) -> Result<Flow> {
        let (by_panes, panes) = panes::find(node)
            .filter(|_| !self.dialect.is_first())
            .unzip();
        let node = by_panes.as_ref().unwrap_or(node);
        let keys = Vec::from_iter(node.group_expr.iter().map(|it| it.clone().unalias()));
        if let Some(column) = keys.iter().position(|it| session_of(it).is_some()) {
            return self.sessions(node, keys, column);
        }
        let window = self.find_window(&keys, node, panes)?;
        let rows = self.flow(&node.input, window.as_ref().map(|it| &keys[it.column]))?;
        let (aggregate, input) = self.group(node, rows, &keys, window, None)?;
        let changes = match aggregate {
            Aggregate { is_final: true, .. } => None,
            _ if aggregate.calls.is_empty() => input.changes,
            _ => Some(CHANGES),
        };
        let empty_row = aggregate.empty_row().filter(|_| keys.is_empty());
        let mut flow = self.stateful(
            Operator::Aggregate(aggregate, panes),
            keys.len(),
            vec![input],
            &node.schema,
            changes,
        );
        flow.branches[0].steps.empty_row = empty_row;
        Ok(flow)
    }

    /// Whether an operator computes its sessions. Otherwise they need window functions, which keep every row.
    pub(super) fn has_session_operator(&self, node: &logical::Aggregate) -> bool {
        let adds_up = |expr: &Expr| match expr.clone().unalias_nested().data {
            Expr::AggregateFunction(it) => {
                !it.params.distinct && MERGED_CALLS.contains(&it.func.name())
            }
            _ => false,
        };
        let is_plain = |(time, gap)| {
            gap_of(gap).is_ok() && clock::in_records(time, &node.input, self.sources).is_some()
        };
        let session = node.group_expr.iter().find_map(session_of);
        self.grace.is_some()
            || (session.is_some_and(is_plain) && node.aggr_expr.iter().all(adds_up))
    }

    fn sessions(
        &mut self,
        node: &logical::Aggregate,
        mut keys: Vec<Expr>,
        column: usize,
    ) -> Result<Flow> {
        let session = keys.remove(column);
        let (time, gap) = session_of(&session).expect("the column has one");
        let gap_micros = gap_of(gap)?;
        let time = time_of(time, node.input.schema())?;
        ensure!(
            self.grace.is_none() || self.has_grace_for(&time, &node.input),
            "with a grace, a session must get its time directly from records"
        );
        let rows = self.flow(&node.input, self.grace.and(Some(&time)))?;
        let (aggregate, input) = self.group(node, rows, &keys, None, Some(time))?;
        let changes = (!aggregate.is_final).then_some(CHANGES);
        let operator = match self.use_grace(gap_micros) {
            Some(grace) => Operator::Sessions(Sessions {
                aggregate,
                column,
                gap_micros,
                grace,
            }),
            None => Operator::MergingSessions(MergingSessions {
                calls: aggregate.calls,
                column,
                gap_micros,
            }),
        };
        Ok(self.stateful(operator, keys.len(), vec![input], &node.schema, changes))
    }

    /// The aggregate and its input, whose rows have the keys, the calls' arguments, and the time of a session's row.
    fn group(
        &mut self,
        node: &logical::Aggregate,
        rows: Flow,
        keys: &[Expr],
        window: Option<Window>,
        time: Option<Expr>,
    ) -> Result<(Aggregate, Flow)> {
        let (schema, mut columns, mut calls, mut checks) =
            (node.input.schema(), keys.to_vec(), Vec::new(), Vec::new());
        for expr in &node.aggr_expr {
            let (call, arguments) = plan_call(expr, schema, rows.changes.is_some())?;
            checks.extend(
                call.keeps_values
                    .then_some(Check::Key(columns.len()..columns.len() + arguments.len())),
            );
            calls.push(call);
            columns.extend(arguments);
        }
        let time_column = window
            .as_ref()
            .map(|it| it.column)
            .or(time.as_ref().and(self.grace).map(|_| columns.len()));
        checks.extend(time_column.map(Check::Time));
        columns.extend(time);
        let aggregate = Aggregate {
            calls,
            window,
            is_final: time_column.is_some() && self.kind == Kind::Stream,
            dialect: self.dialect,
        };
        Ok((
            aggregate,
            self.keyed(rows, &columns, keys.len(), schema)?
                .checked(&checks),
        ))
    }

    fn find_window(
        &mut self,
        keys: &[Expr],
        node: &logical::Aggregate,
        panes: Option<Panes>,
    ) -> Result<Option<Window>> {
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
            let hop = panes.filter(|it| it.column == column);
            let largest = largest.map(|size| hop.map_or(size, |it| it.size_micros));
            if let Some((size_micros, grace)) =
                largest.and_then(|it| Some((it, self.use_grace(it)?)))
            {
                let mut zones = in_records
                    .iter()
                    .map(|it| Some(instant_and_zone(window_of(it).ok()??.0)?.1));
                let zone = zones.next().flatten();
                ensure!(
                    zones.all(|it| it == zone),
                    "with a grace, a window's inputs must have the same time zone"
                );
                return Ok(Some(Window {
                    zone,
                    column,
                    size_micros,
                    grace,
                }));
            }
        }
        Ok(None)
    }
}

/// In microseconds.
fn gap_of(gap: &Expr) -> Result<i64> {
    let Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(gap)), _) = gap else {
        bail!("a session needs a constant gap");
    };
    match interval_micros(*gap) {
        Some(micros @ 0..) => Ok(micros),
        _ => bail!("a session needs a positive gap without months"),
    }
}
