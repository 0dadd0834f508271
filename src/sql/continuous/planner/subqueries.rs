//! Plans the joins that DataFusion makes of `EXISTS`, `IN`, `INTERSECT` and `EXCEPT`.

use std::sync::Arc;

use anyhow::{Result, ensure};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{
    Aggregate, Expr, Join, JoinType, LogicalPlan, Projection, ident, lit, not,
};
use klamm_sql_operators::Step;
use klamm_sql_topology::Flow;

use super::{Planner, columns_of};

const MARK: &str = "__has_partner";

impl Planner<'_> {
    pub(super) fn subquery_join(&mut self, node: &Join) -> Result<Flow> {
        if node.null_aware {
            return self.subquery_join(&not_in(node)?);
        }
        let mut node = node.clone();
        if node.filter.is_none() {
            with_distinct_keys(&mut node, None)?;
        }
        let mark = Schema::new(vec![Field::new(MARK, DataType::Boolean, true)]);
        let schema = node.left.schema().join(&DFSchema::try_from(mark)?)?;
        let marked = self.join_operator(&node, [true, false], &schema)?;
        let condition = match node.join_type {
            JoinType::LeftSemi => ident(MARK),
            JoinType::LeftAnti => not(ident(MARK)),
            _ => return Ok(marked),
        };
        let columns = Vec::from_iter(columns_of(node.left.schema()));
        Ok(marked
            .then(Step::Filter(self.expression(&condition, &schema)?))
            .then(self.projection(&columns, &schema)?))
    }
}

/// `NOT IN` is also false if either value is null, which takes a second join without that key.
fn not_in(node: &Join) -> Result<Join> {
    ensure!(
        node.join_type == JoinType::LeftAnti
            && node.null_aware_value_keys <= 1
            && !node.on.is_empty(),
        "this IN would have to tell false from unknown: use EXISTS or NOT EXISTS"
    );
    let equal = Join {
        null_aware: false,
        ..node.clone()
    };
    let mut unknown = Join {
        left: LogicalPlan::Join(equal.clone()).into(),
        ..equal
    };
    let (left, right) = unknown.on.remove(0);
    unknown.filter = Some(match unknown.filter.take() {
        Some(filter) => filter.and(left.is_null().or(right.is_null())),
        None => with_distinct_keys(&mut unknown, Some(right.is_null()))?
            .into_iter()
            .fold(left.is_null(), Expr::or),
    });
    Ok(unknown)
}

/// Reduces the right side to the distinct values of its keys and of `other`, so that each needn't meet all left rows. Returns the
/// column of `other`.
fn with_distinct_keys(node: &mut Join, mut other: Option<Expr>) -> Result<Option<Expr>> {
    let mut columns = Vec::new();
    for expr in node.on.iter_mut().map(|(_, right)| right).chain(&mut other) {
        let name = format!("__key_{}", columns.len());
        columns.push(std::mem::replace(expr, ident(&name)).alias(name));
    }
    // Without any key, an aggregate would have a row even for no input.
    columns.extend(columns.is_empty().then(|| lit(true).alias("__key")));
    let keys = Arc::new(LogicalPlan::Projection(Projection::try_new(
        columns,
        node.right.clone(),
    )?));
    node.right = LogicalPlan::Aggregate(Aggregate::try_new(
        keys.clone(),
        columns_of(keys.schema()).collect(),
        Vec::new(),
    )?)
    .into();
    Ok(other)
}
