//! Follows an expression toward the scans. Event time is computed there, so that it also advances with rows that a filter drops.

use datafusion::common::plan_err;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::{Expr, LogicalPlan};
use klamm_sql_language::Sources;

/// The same value in terms of one of the node's inputs. `None` if the node has state, or computes it from an unnested list.
/// Such a list's item itself is followed to the list, which may be a call of `hop`.
pub fn in_input(expr: &Expr, node: &LogicalPlan, input: usize) -> Option<Expr> {
    let is_column = expr.try_as_col().is_some();
    let replaced = expr.clone().transform_up(|expr| {
        let Expr::Column(column) = &expr else {
            return Ok(Transformed::no(expr));
        };
        let index = node.schema().index_of_column(column)?;
        Ok(Transformed::yes(match node {
            LogicalPlan::Projection(it) => it.expr[index].clone().unalias_nested().data,
            LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
                column_of(node.inputs()[input], index)
            }
            LogicalPlan::Unnest(it)
                if is_column
                    || it
                        .list_type_columns
                        .iter()
                        .all(|(list, _)| *list != it.dependency_indices[index]) =>
            {
                column_of(&it.input, it.dependency_indices[index])
            }
            _ => return plan_err!("it isn't a column of the input"),
        }))
    });
    replaced.ok().map(|it| it.data)
}

/// The value at each scan, if it can be computed from single records.
pub fn in_records(expr: &Expr, node: &LogicalPlan, sources: &Sources) -> Option<Vec<Expr>> {
    let follow = |(index, input)| in_records(&in_input(expr, node, index)?, input, sources);
    match node {
        _ if !expr.any_column_refs() => None,
        LogicalPlan::TableScan(scan) => {
            (!sources.get(scan.table_name.table())?.is_latest).then(|| vec![expr.clone()])
        }
        _ => Some(
            node.inputs()
                .into_iter()
                .enumerate()
                .map(follow)
                .collect::<Option<Vec<_>>>()?
                .concat(),
        ),
    }
}

pub fn column_of(node: &LogicalPlan, index: usize) -> Expr {
    node.schema().qualified_field(index).into()
}
