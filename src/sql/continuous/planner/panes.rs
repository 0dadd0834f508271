//! Finds the hopping windows that can be aggregated by [`Panes`].

use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};
use klamm_sql_functions::{pane_of, window_of};
use klamm_sql_topology::Panes;

use super::clock::in_input;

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
    let by_panes =
        Aggregate::try_new_with_schema(projection.input.clone(), keys, calls, node.schema.clone());
    Some((by_panes.ok()?, panes))
}
