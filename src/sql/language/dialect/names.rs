//! Lets a result have several columns with the same name, as in `SELECT id, *`.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{self, Expr, Ident, SelectItem, SetExpr};
use klamm_sql_read::Metadata;

use crate::visit_expressions;

/// DataFusion needs distinct names, so a name gets a number after this. PostgreSQL's protocol can't carry it in a name.
const MARK: char = '\0';

/// A name that no other column of the result has.
pub fn number_name(name: &str, position: usize) -> Ident {
    Ident::with_quote('"', format!("{name}{MARK}{position}"))
}

/// The name of a result's column as the user sees it.
pub fn visible_name(column: &str) -> &str {
    column.split(MARK).next().unwrap_or_default()
}

/// Numbers each name that may occur twice, unless the query refers to it. Returns whether there was such a name.
pub fn number_duplicates(statement: &mut ast::Statement) -> bool {
    let mut referenced = HashSet::new();
    let ast::Statement::Query(query) = statement else {
        return false;
    };
    let mut note = |expr: &Expr| {
        referenced.extend(column_name(expr).map(String::from));
        ControlFlow::<()>::Continue(())
    };
    _ = visit_expressions(&query.order_by, &mut note);
    let SetExpr::Select(select) = &mut *query.body else {
        return false;
    };
    _ = (
        visit_expressions(&select.group_by, &mut note),
        visit_expressions(&select.having, &mut note),
        visit_expressions(&select.qualify, &mut note),
    );
    let has_wildcard = select.projection.iter().any(|item| {
        matches!(
            item,
            SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)
        )
    });
    let (mut seen, mut has_changed) = (HashSet::new(), false);
    for (position, item) in select.projection.iter_mut().enumerate() {
        let (expr, name, is_free) = match &*item {
            SelectItem::ExprWithAlias { expr, alias } => (
                expr,
                alias.value.clone(),
                !referenced.contains(&alias.value),
            ),
            SelectItem::UnnamedExpr(expr) => (expr, unaliased_name(expr), true),
            _ => continue,
        };
        let is_repeated = !seen.insert(name.clone());
        if is_free && (is_repeated || (has_wildcard && Metadata::named(&name).is_none())) {
            (*item, has_changed) = (
                SelectItem::ExprWithAlias {
                    expr: expr.clone(),
                    alias: number_name(&name, position),
                },
                true,
            );
        }
    }
    has_changed
}

/// A cast keeps the name of its value.
fn unaliased_name(expr: &Expr) -> String {
    match expr {
        Expr::Cast { expr, .. } | Expr::Nested(expr) => unaliased_name(expr),
        _ => column_name(expr).map_or(expr.to_string(), String::from),
    }
}

fn column_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Identifier(name) => Some(&name.value),
        Expr::CompoundIdentifier(path) if path.len() == 2 => Some(&path[1].value),
        _ => None,
    }
}
