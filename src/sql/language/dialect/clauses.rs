//! Corrections of a query's clauses that need no types.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::common::{DataFusionError, Result, plan_err};
use datafusion::sql::sqlparser::ast::{
    self, Distinct, Expr, FunctionArg, FunctionArgExpr, GroupByExpr, LimitClause, OrderByKind,
    SelectItem, SetExpr, TableAliasColumnDef, TableFactor, Value, VisitorMut,
};

use crate::{fill, text_of, visit_expressions, visit_mut};

pub fn correct(statement: &mut ast::Statement) -> Result<()> {
    let mut columns = HashSet::new();
    _ = visit_expressions(statement, |expr| {
        match expr {
            Expr::Identifier(name) => _ = columns.insert(name.value.clone()),
            Expr::CompoundIdentifier(path) => {
                columns.extend(path.last().map(|name| name.value.clone()))
            }
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    let outcome = visit_mut(statement, &mut Corrector { columns });
    outcome.break_value().map_or(Ok(()), Err)
}

struct Corrector {
    /// The names by which the statement refers to columns.
    columns: HashSet<String>,
}

impl VisitorMut for Corrector {
    type Break = DataFusionError;

    fn post_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<DataFusionError> {
        unquote_limits(query);
        // The order must begin with the same expressions as `DISTINCT ON`. DataFusion reports it if they stay different.
        if let SetExpr::Select(select) = &*query.body
            && let Some(Distinct::On(on)) = &select.distinct
            && let Some(OrderByKind::Expressions(keys)) =
                query.order_by.as_mut().map(|order| &mut order.kind)
        {
            let first = keys.iter_mut().take(on.len());
            _ = resolve_positions(first.map(|key| &mut key.expr), &select.projection);
        }
        ControlFlow::Continue(())
    }

    /// DataFusion would take a position for a constant in these places.
    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<DataFusionError> {
        let mut keys = Vec::new();
        if let Some(Distinct::On(on)) = &mut select.distinct {
            keys.extend(on);
        }
        if let GroupByExpr::Expressions(groups, _) = &mut select.group_by {
            for group in groups {
                if let Expr::Rollup(sets) | Expr::Cube(sets) | Expr::GroupingSets(sets) = group {
                    keys.extend(sets.iter_mut().flatten());
                }
            }
        }
        match resolve_positions(keys, &select.projection) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(error),
        }
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<DataFusionError> {
        if let TableFactor::Table {
            name,
            alias,
            args: Some(arguments),
            ..
        } = table
            && name.to_string().eq_ignore_ascii_case("generate_series")
        {
            if let [_, _, FunctionArg::Unnamed(FunctionArgExpr::Expr(step))] =
                &mut arguments.args[..]
                && text_of(step).is_some_and(|text| text.contains(char::is_alphabetic))
            {
                *step = fill("INTERVAL $0", &[step]);
            }
            // PostgreSQL names the column like the table, and DataFusion calls it `value`.
            if let Some(alias) = alias.as_mut().filter(|alias| alias.columns.is_empty())
                && self.columns.contains(&alias.name.value)
                && !self.columns.contains("value")
            {
                alias
                    .columns
                    .push(TableAliasColumnDef::from_name(&alias.name.value));
            }
        }
        ControlFlow::Continue(())
    }
}

/// Some drivers put each parameter in quotes.
fn unquote_limits(query: &mut ast::Query) {
    if let Some(LimitClause::LimitOffset { limit, offset, .. }) = &mut query.limit_clause {
        for count in limit
            .iter_mut()
            .chain(offset.as_mut().map(|offset| &mut offset.value))
        {
            if let Some(number) = text_of(count).and_then(|text| text.trim().parse::<u64>().ok()) {
                *count = fill(&number.to_string(), &[]);
            }
        }
    }
}

/// Replaces each number by the expression that is selected at this position.
fn resolve_positions<'a>(
    keys: impl IntoIterator<Item = &'a mut Expr>,
    selected: &[SelectItem],
) -> Result<()> {
    let known = Vec::from_iter(selected.iter().map_while(|item| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }));
    for key in keys {
        if let Expr::Value(literal) = key
            && let Value::Number(position, _) = &literal.value
        {
            let index = position
                .parse::<usize>()
                .ok()
                .and_then(|position| position.checked_sub(1));
            match index.and_then(|index| known.get(index)) {
                Some(expr) => *key = (*expr).clone(),
                None => {
                    return plan_err!(
                        "no column is selected by name at position {position}: write its name"
                    );
                }
            }
        }
    }
    Ok(())
}
