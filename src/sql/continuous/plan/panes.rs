//! [`Panes`]: a hopping window adds up the steps that it consists of, so that each row is aggregated once.

use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};

use super::clock::in_input;
use crate::data::{Row, Value};
use crate::language::{pane_of, window_of};

#[derive(Clone, Copy)]
pub struct Panes {
    /// Where the key has the start.
    pub column: usize,
    pub size_micros: i64,
    step_micros: i64,
}

impl Panes {
    /// If the node groups by such a window, the same grouped by its panes.
    pub(super) fn find(node: &Aggregate) -> Option<(Aggregate, Panes)> {
        let descend = |exprs: &[Expr], node| {
            exprs
                .iter()
                .map(|it| in_input(&it.clone().unalias(), node, 0))
                .collect::<Option<Vec<_>>>()
        };
        let (mut exprs, mut input) = (
            [&node.group_expr[..], &node.aggr_expr].concat(),
            &*node.input,
        );
        while let LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) = input {
            (exprs, input) = (descend(&exprs, input)?, input.inputs()[0]);
        }
        let LogicalPlan::Unnest(unnest) = input else {
            return None;
        };
        let (LogicalPlan::Projection(projection), [(list, _)]) =
            (&*unnest.input, &unnest.list_type_columns[..])
        else {
            return None;
        };
        let hop = projection.expr[*list].clone().unalias_nested().data;
        let mut keys = descend(&descend(&exprs, input)?, &unnest.input)?;
        let calls = keys.split_off(node.group_expr.len());
        let [column] = Vec::from_iter((0..keys.len()).filter(|it| keys[*it] == hop))[..] else {
            return None;
        };
        keys[column] = pane_of(&hop)?;
        let [size, step] = [&hop, &keys[column]].map(|it| Some(window_of(it).ok()??.1));
        let panes = Panes {
            column,
            size_micros: size?,
            step_micros: step?,
        };
        let by_panes = Aggregate::try_new_with_schema(
            projection.input.clone(),
            keys,
            calls,
            node.schema.clone(),
        );
        Some((by_panes.ok()?, panes))
    }

    /// The keys of the windows that a pane belongs to.
    pub fn windows(self, key: Row, start: Option<i64>) -> impl Iterator<Item = Row> {
        (0..start.map_or(1, |_| self.size_micros / self.step_micros)).map(move |steps| {
            let mut key = key.clone();
            key[self.column] = start.map_or(Value::Null, |it| {
                Value::Integer(it.saturating_sub(steps * self.step_micros))
            });
            key
        })
    }
}
