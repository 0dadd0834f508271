//! `*` includes a column such as `_key` if the statement mentions it anywhere. This keeps that from getting in the way.

use std::ops::ControlFlow;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{self as logical, Distinct, LogicalPlan, LogicalPlanBuilder};
use datafusion::sql::sqlparser::ast::{self, ExcludeSelectItem, Expr, Ident, SelectItem, Visitor};
use klamm_sql_read::Metadata;

use super::Select;
use super::walk::visit;

/// Lets `SELECT _key, *` have that column once.
pub fn exclude_selected_metadata(items: &mut [SelectItem]) {
    let selected = Vec::from_iter(items.iter().filter_map(|item| match item {
        SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some((None, name.clone())),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) if parts.len() == 2 => {
            Some((Some(format!("{}.*", parts[0])), parts[1].clone()))
        }
        _ => None,
    }));
    for item in items {
        let (table, options) = match item {
            SelectItem::Wildcard(options) => (None, options),
            SelectItem::QualifiedWildcard(table, options) => (Some(table.to_string()), options),
            _ => continue,
        };
        let own = selected.iter().filter(|(of, name)| {
            *of == table && Metadata::named(&name.value.to_lowercase()).is_some()
        });
        let excluded = Vec::from_iter(own.map(|(_, name)| vec![name.clone()].into()));
        if !excluded.is_empty() && options.opt_except.is_none() {
            options
                .opt_exclude
                .get_or_insert(ExcludeSelectItem::Multiple(excluded));
        }
    }
}

impl Select {
    /// Whether a column of the result can only have come from a `*`.
    pub fn is_implicit(&self, column: &str) -> bool {
        visit(&*self.statement, &mut Search(column)).is_continue()
    }

    /// Takes such columns out of `DISTINCT`, `UNION`, `INTERSECT` and `EXCEPT`, where they would make equal rows differ.
    pub(crate) fn without_metadata_in_sets(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let is_extra = |name: &str| Metadata::named(name).is_some() && self.is_implicit(name);
        let is_gone = |expr: &logical::Expr, input: &LogicalPlan| {
            expr.try_as_col()
                .is_some_and(|column| is_extra(&column.name) && !input.schema().has_column(column))
        };
        let remove = |node| {
            Ok(Transformed::yes(match node {
                LogicalPlan::Distinct(Distinct::All(input)) => {
                    let mut columns = input.schema().columns();
                    // A topic without fields has its records in `_value`.
                    let has_fields = columns
                        .iter()
                        .any(|column| Metadata::named(&column.name).is_none());
                    columns.retain(|column| {
                        !is_extra(&column.name)
                            || (!has_fields
                                && Metadata::named(&column.name) == Some(Metadata::Value))
                    });
                    match columns.len() < input.schema().fields().len() {
                        true => LogicalPlanBuilder::from(input)
                            .project(columns.into_iter().map(logical::Expr::from))?
                            .distinct()?
                            .build()?,
                        false => LogicalPlan::Distinct(Distinct::All(input)),
                    }
                }
                LogicalPlan::Projection(mut projection) => {
                    projection
                        .expr
                        .retain(|expr| !is_gone(expr, &projection.input));
                    LogicalPlan::Projection(projection).recompute_schema()?
                }
                LogicalPlan::Join(mut join)
                    if join.null_equality == NullEquality::NullEqualsNull =>
                {
                    join.on.retain(|(left, _)| !is_gone(left, &join.left));
                    LogicalPlan::Join(join).recompute_schema()?
                }
                other => other.recompute_schema()?,
            }))
        };
        match self.uses.has_wildcard {
            true => plan.transform_up_with_subqueries(remove).data(),
            false => Ok(plan),
        }
    }
}

/// Stops at a `SELECT` that lists this column.
struct Search<'a>(&'a str);

impl Visitor for Search<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &ast::Select) -> ControlFlow<()> {
        match select
            .projection
            .iter()
            .filter_map(name_of)
            .any(|it| it.value.eq_ignore_ascii_case(self.0))
        {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}

fn name_of(item: &SelectItem) -> Option<&Ident> {
    match item {
        SelectItem::UnnamedExpr(Expr::Identifier(name))
        | SelectItem::ExprWithAlias { alias: name, .. } => Some(name),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.last(),
        _ => None,
    }
}
