//! `GROUP BY hop(…)` or `unnest(…)` in a `SELECT` with `OVER`, where DataFusion doesn't expand the list itself.

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, UnnestOptions};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, LogicalPlanBuilder, ident};

const ITEM: &str = "__grouped_item";

pub fn expand(plan: LogicalPlan) -> Result<LogicalPlan> {
    let expand = |node| match &node {
        LogicalPlan::Aggregate(it) => {
            Ok(with_row_for_each_item(it)?.map_or(Transformed::no(node), Transformed::yes))
        }
        _ => Ok(Transformed::no(node)),
    };
    plan.transform_up_with_subqueries(expand).data()
}

fn with_row_for_each_item(node: &Aggregate) -> Result<Option<LogicalPlan>> {
    let mut keys = node.group_expr.clone();
    let Some((index, Expr::Unnest(list))) = node
        .group_expr
        .iter()
        .enumerate()
        .find(|(_, it)| matches!(it, Expr::Unnest(_)))
    else {
        return Ok(None);
    };
    keys[index] = ident(ITEM).alias(node.schema.field(index).name());
    let columns = node.input.schema().iter().map(Expr::from);
    let rows = LogicalPlanBuilder::from(node.input.clone())
        .project(columns.chain([list.expr.clone().alias(ITEM)]))?
        .unnest_column_with_options(ITEM, UnnestOptions::new().with_preserve_nulls(false))?;
    rows.aggregate(keys, node.aggr_expr.clone())?
        .build()
        .map(Some)
}
