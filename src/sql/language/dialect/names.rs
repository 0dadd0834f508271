//! Lets a result have several columns with the same name, as in `SELECT id, *`.

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{self, Expr, Ident, SelectItem, SetExpr};
use klamm_sql_read::{Metadata, Source};

use crate::Sources;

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

pub fn number_duplicates(statement: &mut ast::Statement, sources: &Sources) {
    let ast::Statement::Query(query) = statement else {
        return;
    };
    let SetExpr::Select(select) = &mut *query.body else {
        return;
    };
    // With `EXCLUDE` or the like, the query has taken care of its names.
    let has_wildcard = select.projection.iter().any(|item| match item {
        SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
            options.to_string().is_empty()
        }
        _ => false,
    });
    let columns = sources
        .values()
        .flat_map(Source::columns)
        .filter(|_| has_wildcard);
    let mut taken = HashSet::<String>::from_iter(columns.map(|column| column.name));
    let mut written = HashSet::new();
    for (position, item) in select.projection.iter_mut().enumerate() {
        let (expr, name, is_duplicate) = match &*item {
            SelectItem::ExprWithAlias { expr, alias } => (
                expr,
                alias.value.clone(),
                !taken.insert(alias.value.clone()),
            ),
            SelectItem::UnnamedExpr(expr) => {
                let is_repeated = !written.insert(expr.to_string());
                match column_name(expr) {
                    Some(name) => (
                        expr,
                        name.to_owned(),
                        is_repeated || (has_wildcard && Metadata::named(name).is_none()),
                    ),
                    None => (expr, expr.to_string(), is_repeated),
                }
            }
            _ => continue,
        };
        if is_duplicate {
            *item = SelectItem::ExprWithAlias {
                expr: expr.clone(),
                alias: number_name(&name, position),
            };
        }
    }
}

fn column_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Identifier(name) => Some(&name.value),
        Expr::CompoundIdentifier(path) if path.len() == 2 => Some(&path[1].value),
        _ => None,
    }
}
