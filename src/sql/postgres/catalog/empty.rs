//! Topics have no indexes, triggers, defaults and so on. This removes the parts of a query that ask for those, which also use the most
//! of PostgreSQL's features.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    self, Expr, GroupByExpr, Ident, JoinOperator, SelectItem, SetExpr, SetOperator, TableFactor,
    VisitMut, VisitorMut,
};
use klamm_sql_language::{fill, visit_mut};

use super::name_of;
use crate::dialect::{self, rewrite_expressions};

const EMPTY_TABLES: &str = "pg_am pg_attrdef pg_collation pg_constraint pg_depend pg_description pg_enum pg_extension pg_foreign_server \
    pg_foreign_table pg_get_keywords pg_index pg_indexes pg_inherits pg_matviews pg_opclass pg_partitioned_table pg_policy pg_proc pg_publication \
    pg_publication_rel pg_range pg_rewrite pg_sequence pg_shdescription pg_stat_wal_receiver pg_statistic_ext pg_tablespace pg_trigger pg_views \
    information_schema.constraint_column_usage information_schema.key_column_usage information_schema.referential_constraints \
    information_schema.routines information_schema.table_constraints information_schema.views";
const AGGREGATES: [&str; 6] = ["array_agg", "count", "max", "min", "string_agg", "sum"];

pub fn has_no_rows(table: &str) -> bool {
    EMPTY_TABLES.split(' ').any(|it| it == table)
}

pub fn prune(syntax: &mut ast::Statement) {
    _ = visit_mut(syntax, &mut Pruner);
}

struct Pruner;

impl VisitorMut for Pruner {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        if is_empty(&query.body) {
            query.order_by = None;
        } else if let SetExpr::Select(select) = &mut *query.body {
            let removed = remove_empty_joins(select);
            replace_columns_by_null(&mut query.order_by, &removed);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        remove_empty_joins(select);
        if reads_nothing(select) {
            select.selection = (!has_one_row(select)).then(|| fill("false", &[]));
            for (index, item) in select.projection.iter_mut().enumerate() {
                let expr = fill(
                    if function_of(item).is_some_and(|it| it == "count") {
                        "0"
                    } else {
                        "NULL"
                    },
                    &[],
                );
                let alias =
                    name_of_item(item).unwrap_or_else(|| Ident::new(format!("column{index}")));
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
            (select.from, select.having, select.distinct) = (Vec::new(), None, None);
            select.group_by = GroupByExpr::Expressions(Vec::new(), Vec::new());
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Subquery(it) if is_empty(&it.body) => *expr = fill("NULL", &[]),
            Expr::Exists { subquery, negated }
            | Expr::InSubquery {
                subquery, negated, ..
            } if is_empty(&subquery.body) => {
                *expr = Expr::value(ast::Value::Boolean(*negated));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn is_empty(query: &SetExpr) -> bool {
    match query {
        SetExpr::Select(select) => reads_nothing(select) && !has_one_row(select),
        SetExpr::Query(inner) => is_empty(&inner.body),
        SetExpr::SetOperation {
            left, op, right, ..
        } => is_empty(left) && (*op != SetOperator::Union || is_empty(right)),
        _ => false,
    }
}

fn is_empty_table(table: &TableFactor) -> bool {
    match table {
        TableFactor::Table { name, .. } => has_no_rows(&name_of(name)),
        TableFactor::Derived { subquery, .. } => is_empty(&subquery.body),
        _ => false,
    }
}

fn reads_nothing(select: &ast::Select) -> bool {
    select.from.iter().any(|tables| {
        tables.joins.iter().fold(
            is_empty_table(&tables.relation),
            |is_empty, join| match join.join_operator {
                JoinOperator::Join(_) | JoinOperator::Inner(_) | JoinOperator::CrossJoin(_) => {
                    is_empty || is_empty_table(&join.relation)
                }
                JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => is_empty,
                _ => is_empty && is_empty_table(&join.relation),
            },
        )
    })
}

fn has_one_row(select: &ast::Select) -> bool {
    let has_groups =
        !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    !has_groups
        && select
            .projection
            .iter()
            .filter_map(function_of)
            .any(|it| AGGREGATES.contains(&&*it))
}

/// Removes left joins with empty tables, and returns the names of those.
fn remove_empty_joins(select: &mut ast::Select) -> Vec<String> {
    let is_useless = |it: &mut ast::Join| {
        matches!(
            it.join_operator,
            JoinOperator::Left(_) | JoinOperator::LeftOuter(_)
        ) && is_empty_table(&it.relation)
    };
    let joins = select
        .from
        .iter_mut()
        .flat_map(|it| it.joins.extract_if(.., is_useless));
    let names = Vec::from_iter(joins.filter_map(|join| match join.relation {
        TableFactor::Table {
            alias: Some(alias), ..
        }
        | TableFactor::Derived {
            alias: Some(alias), ..
        } => Some(alias.name.value),
        TableFactor::Table { name, .. } => Some(name_of(&name)),
        _ => None,
    }));
    for item in &mut select.projection {
        if let (SelectItem::UnnamedExpr(expr), Some(alias)) = (&*item, name_of_item(item))
            && is_column_of(expr, &names)
        {
            *item = SelectItem::ExprWithAlias {
                expr: expr.clone(),
                alias,
            };
        }
    }
    replace_columns_by_null(select, &names);
    names
}

fn replace_columns_by_null(syntax: &mut impl VisitMut, tables: &[String]) {
    _ = rewrite_expressions(syntax, |it| {
        Ok(is_column_of(it, tables).then(|| fill("NULL", &[])))
    });
}

fn is_column_of(expr: &Expr, tables: &[String]) -> bool {
    match expr {
        Expr::CompoundIdentifier(path) => tables.contains(&path[path.len() - 2].value),
        // postgres_fdw names these columns of `pg_collation` without their table.
        Expr::Identifier(name) => {
            !tables.is_empty() && ["collname", "collnamespace"].contains(&&*name.value)
        }
        _ => false,
    }
}

fn function_of(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::UnnamedExpr(Expr::Function(call))
        | SelectItem::ExprWithAlias {
            expr: Expr::Function(call),
            ..
        } => Some(name_of(&call.name)),
        _ => None,
    }
}

fn name_of_item(item: &SelectItem) -> Option<Ident> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.clone()),
        SelectItem::UnnamedExpr(it @ (Expr::Identifier(_) | Expr::CompoundIdentifier(_))) => {
            Some(Ident::new(dialect::name_of(it)))
        }
        _ => None,
    }
}
