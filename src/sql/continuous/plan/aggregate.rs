//! Plans `GROUP BY`.

use anyhow::{bail, ensure, Result};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{self as logical, Expr};

use super::calls::plan_call;
use super::{clock, Flow, Operator, Panes, Planner};
use crate::continuous::operators::{Aggregate, Sessions, Window};
use crate::continuous::step::Check;
use crate::language::{instant_and_zone, interval_micros, session_of, time_of, window_of, Kind};

const CHANGES: &str =
    "an aggregate's do, unless it has a window directly on records and WITH (grace = '…')";

impl Planner<'_> {
    pub(super) fn aggregate(&mut self, node: &logical::Aggregate) -> Result<Flow> {
        let (by_panes, panes) = Panes::find(node)
            .filter(|_| !self.dialect.is_first())
            .unzip();
        let node = by_panes.as_ref().unwrap_or(node);
        let keys = Vec::from_iter(node.group_expr.iter().map(|it| it.clone().unalias()));
        if let Some(column) = keys
            .iter()
            .position(|it| session_of(it).is_some())
            .filter(|_| self.grace.is_some())
        {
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

    fn sessions(
        &mut self,
        node: &logical::Aggregate,
        mut keys: Vec<Expr>,
        column: usize,
    ) -> Result<Flow> {
        let session = keys.remove(column);
        let Some((time, Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(gap)), _))) =
            session_of(&session)
        else {
            bail!("a session needs a constant gap");
        };
        let Some(gap_micros @ 0..) = interval_micros(*gap) else {
            bail!("a session needs a positive gap without months");
        };
        let time = time_of(time, node.input.schema())?;
        ensure!(
            self.has_grace_for(&time, &node.input),
            "with a grace, a session must get its time directly from records"
        );
        let rows = self.flow(&node.input, Some(&time))?;
        let (aggregate, input) = self.group(node, rows, &keys, None, Some(time))?;
        let changes = (!aggregate.is_final).then_some(CHANGES);
        let sessions = Sessions {
            aggregate,
            column,
            gap_micros,
            grace: self.use_grace(gap_micros).unwrap_or_default(),
        };
        Ok(self.stateful(
            Operator::Sessions(sessions),
            keys.len(),
            vec![input],
            &node.schema,
            changes,
        ))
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
            .or(time.as_ref().map(|_| columns.len()));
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
