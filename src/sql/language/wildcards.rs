//! `*` includes a column such as `_key` if the statement mentions it anywhere. This keeps that from getting in the way.

use std::ops::ControlFlow;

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
