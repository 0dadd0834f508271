//! Expresses what has no operator of its own through the operators that exist.

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{DFSchema, Result, UnnestOptions};
use datafusion::functions_nested::expr_fn::{
    array_compact, array_element, cardinality, make_array,
};
use datafusion::functions_window::row_number::row_number;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Distinct, DistinctOn, Expr, ExprFunctionExt, Join, JoinType, LogicalPlan, LogicalPlanBuilder,
    Operator, Window, WindowFunctionDefinition, binary_expr, ident, lit, when,
};

use super::columns_of;

pub fn rewrite(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let replacement = match &node {
        LogicalPlan::Distinct(Distinct::On(distinct)) => Some(first_of_each(distinct)?),
        LogicalPlan::Window(window) => with_totals(window)?,
        LogicalPlan::Join(join) => with_constant_rows(join)?,
        _ => None,
    };
    name_scalar_subqueries(replacement.unwrap_or(node))
}

/// `DISTINCT ON`, as a filter on the rows' numbers.
fn first_of_each(node: &DistinctOn) -> Result<LogicalPlan> {
    const NUMBER: &str = "__place";
    let keys = Vec::from_iter(node.on_expr.iter().cloned().map(Expr::unalias));
    let mut order = Vec::from_iter(node.sort_expr.iter().flatten().skip(keys.len()).cloned());
    // Any row will do, but a row's number needs an order.
    if order.is_empty() {
        order.push(keys[0].clone().sort(true, false));
    }
    let number = row_number().partition_by(keys).order_by(order).build()?;
    let rows = LogicalPlanBuilder::from(node.input.clone()).window([number.alias(NUMBER)])?;
    rows.filter(ident(NUMBER).eq(lit(1_u64)))?
        .project(node.select_expr.clone())?
        .build()
}

/// Aggregates over whole partitions, as a join with their groups.
fn with_totals(node: &Window) -> Result<Option<LogicalPlan>> {
    let (mut partitions, mut totals) = (Vec::new(), Vec::new());
    for expr in &node.window_expr {
        let Expr::WindowFunction(call) = expr.clone().unalias_nested().data else {
            return Ok(None);
        };
        let (WindowFunctionDefinition::AggregateUDF(function), params) = (call.fun, call.params)
        else {
            return Ok(None);
        };
        if !params.window_frame.start_bound.is_unbounded()
            || !params.window_frame.end_bound.is_unbounded()
        {
            return Ok(None);
        }
        let total = AggregateFunction::new_udf(
            function,
            params.args,
            params.distinct,
            params.filter,
            params.order_by,
            params.null_treatment,
        );
        totals.push(Expr::AggregateFunction(total).alias(expr.schema_name().to_string()));
        partitions.push(params.partition_by);
    }
    partitions.dedup();
    let [keys] = &partitions[..] else {
        return Ok(None);
    };
    let name = |index| format!("__partition_{index}");
    let rows = LogicalPlanBuilder::from(node.input.clone());
    let groups = rows.clone().aggregate(
        keys.iter()
            .enumerate()
            .map(|(index, key)| key.clone().alias(name(index))),
        totals,
    )?;
    let same_keys = keys.iter().enumerate().map(|(index, key)| {
        binary_expr(key.clone(), Operator::IsNotDistinctFrom, ident(name(index)))
    });
    let joined = match keys.is_empty() {
        true => rows.cross_join(groups.build()?)?,
        false => rows.join_on(groups.build()?, JoinType::Inner, same_keys)?,
    };
    joined.project(columns_of(&node.schema))?.build().map(Some)
}

/// A join with `VALUES` needs no state: each row of the other side lists the numbers of its partners.
fn with_constant_rows(node: &Join) -> Result<Option<LogicalPlan>> {
    const PARTNER: &str = "__partner";
    let (other, constant, rows) = match (
        node.join_type,
        constant_rows(&node.left)?,
        constant_rows(&node.right)?,
    ) {
        (JoinType::Inner | JoinType::Left, None, Some(rows)) => {
            (&node.left, node.right.schema(), rows)
        }
        (JoinType::Inner | JoinType::Right, Some(rows), None) => {
            (&node.right, node.left.schema(), rows)
        }
        _ => return Ok(None),
    };
    let equalities = node
        .on
        .iter()
        .map(|(left, right)| left.clone().eq(right.clone()));
    let condition = equalities
        .chain(node.filter.clone())
        .fold(lit(true), Expr::and);
    let number_if_partner = |(row, number): (&Vec<Expr>, i64)| {
        when(in_row(&condition, constant, row)?, lit(number)).end()
    };
    let partners = array_compact(make_array(
        rows.iter()
            .zip(1..)
            .map(number_if_partner)
            .collect::<Result<_>>()?,
    ));
    let partners = when(cardinality(partners.clone()).gt(lit(0)), partners).end()?;
    let pairs = LogicalPlanBuilder::from(other.clone())
        .project(columns_of(other.schema()).chain([partners.alias(PARTNER)]))?
        .unnest_column_with_options(
            PARTNER,
            UnnestOptions::new().with_preserve_nulls(node.join_type != JoinType::Inner),
        )?;
    let columns = node.schema.columns().into_iter().map(|column| {
        match constant.maybe_index_of_column(&column) {
            Some(index) => {
                let values = make_array(rows.iter().map(|row| row[index].clone()).collect());
                array_element(values, ident(PARTNER)).alias_qualified(column.relation, column.name)
            }
            None => column.into(),
        }
    });
    pairs.project(columns)?.build().map(Some)
}

fn constant_rows(node: &LogicalPlan) -> Result<Option<Vec<Vec<Expr>>>> {
    Ok(match node {
        LogicalPlan::Values(values) => Some(values.values.clone()),
        LogicalPlan::SubqueryAlias(alias) => constant_rows(&alias.input)?,
        LogicalPlan::Projection(projection) => {
            let project = |row: &Vec<Expr>| {
                projection
                    .expr
                    .iter()
                    .map(|expr| in_row(expr, projection.input.schema(), row))
                    .collect()
            };
            constant_rows(&projection.input)?
                .map(|rows| rows.iter().map(project).collect())
                .transpose()?
        }
        _ => None,
    })
}

/// The expression with the row's values in place of its columns.
fn in_row(expr: &Expr, columns: &DFSchema, row: &[Expr]) -> Result<Expr> {
    let replace = |part: Expr| match part
        .try_as_col()
        .and_then(|column| columns.maybe_index_of_column(column))
    {
        Some(index) => Ok(Transformed::yes(row[index].clone())),
        None => Ok(Transformed::no(part)),
    };
    expr.clone().unalias().transform_up(replace).data()
}

/// Such a subquery becomes a side of a join, and the other side may have a column with its name, such as `sum(t.n)`.
fn name_scalar_subqueries(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let rename = |expr: Expr| match expr {
        Expr::ScalarSubquery(query) if query.outer_ref_columns.is_empty() => {
            let value = columns_of(query.subquery.schema()).map(|column| column.alias("__value"));
            let plan = LogicalPlanBuilder::from(query.subquery.clone())
                .project(value)?
                .build()?;
            Ok(Transformed::yes(Expr::ScalarSubquery(
                query.with_plan(plan.into()),
            )))
        }
        other => Ok(Transformed::no(other)),
    };
    let names = NamePreserver::new(&node);
    let renamed = node.map_expressions(|expr| {
        let name = names.save(&expr);
        Ok(expr
            .transform_up(rename)?
            .update_data(|expr| name.restore(expr)))
    })?;
    Ok(Transformed::yes(renamed.data))
}
