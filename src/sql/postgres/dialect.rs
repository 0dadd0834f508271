//! Fills in what depends on the connection, and names columns as PostgreSQL's clients expect. The rules for expressions are in
//! `klamm-sql-language`.

use std::collections::HashSet;
use std::ops::ControlFlow;

use anyhow::Result;
use datafusion::sql::sqlparser::ast::{
    self, Expr, ObjectName, OrderByKind, SelectItem, SetExpr, Value, VisitMut,
};
use klamm_sql_language::{
    arguments_of, fill, number_name, text_of, visible_name, visit_expressions_mut,
    visit_relations_mut,
};

use super::variables::{SERVER_VERSION, Variables};

/// The schema that all topics are in.
pub const SCHEMA: &str = "public";

pub fn translate(syntax: &mut ast::Statement, variables: &Variables) -> Result<()> {
    _ = visit_relations_mut(syntax, |name| {
        remove_schema(name, SCHEMA);
        ControlFlow::<()>::Continue(())
    });
    rewrite_expressions(syntax, |expr| {
        Ok(match expr {
            Expr::Function(call) => {
                remove_schema(&mut call.name, "pg_catalog");
                constant(call, variables)?
            }
            Expr::Identifier(name) if name.to_string().eq_ignore_ascii_case("current_schema") => {
                Some(string(SCHEMA))
            }
            Expr::CompoundIdentifier(path) if path.len() == 3 && path[0].value == SCHEMA => {
                Some(Expr::CompoundIdentifier(path[1..].into()))
            }
            _ => None,
        })
    })
}

/// Inner expressions come first. One for which the function gives `None` stays.
pub fn rewrite_expressions(
    syntax: &mut impl VisitMut,
    mut rewrite: impl FnMut(&mut Expr) -> Result<Option<Expr>>,
) -> Result<()> {
    let outcome = visit_expressions_mut(syntax, |expr| {
        match rewrite(expr) {
            Ok(Some(new)) => *expr = new,
            Ok(None) => {}
            Err(error) => return ControlFlow::Break(error),
        }
        ControlFlow::Continue(())
    });
    outcome.break_value().map_or(Ok(()), Err)
}

pub fn string(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.into()))
}

pub fn remove_schema(name: &mut ObjectName, schema: &str) {
    if name.0.len() == 2
        && name.0[0]
            .as_ident()
            .is_some_and(|it| it.value.eq_ignore_ascii_case(schema))
    {
        name.0.remove(0);
    }
}

/// The value of a function that describes the connection.
fn constant(call: &ast::Function, variables: &Variables) -> Result<Option<Expr>> {
    let argument = arguments_of(call)
        .first()
        .and_then(|argument| match argument {
            Expr::Cast { expr, .. } => text_of(expr),
            plain => text_of(plain),
        });
    Ok(Some(
        match (&*call.name.to_string().to_lowercase(), argument) {
            ("version", _) => string(&format!("PostgreSQL {SERVER_VERSION}")),
            ("current_database" | "current_catalog", _) => string(&variables.database),
            ("current_user" | "session_user", _) => string(&variables.user),
            ("current_schema", _) => string(SCHEMA),
            ("current_schemas", _) => fill("ARRAY[$0]", &[&string(SCHEMA)]),
            ("current_setting", Some(name)) => {
                match (variables.get(&name), arguments_of(call).get(1)) {
                    (Err(_), Some(may_be_missing))
                        if may_be_missing.to_string().contains("true") =>
                    {
                        fill("NULL::text", &[])
                    }
                    (setting, _) => string(setting?.1),
                }
            }
            ("pg_backend_pid", _) => fill(&format!("{}::int", variables.process_id), &[]),
            ("pg_is_in_recovery", _) => fill("false", &[]),
            ("pg_advisory_unlock_all", _) => string(""),
            _ => return Ok(None),
        },
    ))
}

/// Names a column `count` instead of `count(*)`, and lets several have the same name.
pub fn name_columns(syntax: &mut ast::Statement) {
    let ast::Statement::Query(query) = syntax else {
        return;
    };
    name_columns_in(&mut query.body);
    let (Some(select), Some(OrderByKind::Expressions(keys))) = (
        first_select(&query.body),
        query.order_by.as_mut().map(|it| &mut it.kind),
    ) else {
        return;
    };
    for key in keys {
        let written = key.expr.to_string();
        let mut named = select.projection.iter().filter(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } => visible_name(&alias.value) == written,
            SelectItem::UnnamedExpr(it) => name_of(it) == written,
            _ => false,
        });
        if let (
            Some(SelectItem::ExprWithAlias {
                expr: Expr::Function(_),
                alias,
            }),
            None,
        ) = (named.next(), named.next())
        {
            key.expr = Expr::Identifier(alias.clone());
        }
    }
}

/// It names the columns of a union.
fn first_select(query: &SetExpr) -> Option<&ast::Select> {
    match query {
        SetExpr::Select(select) => Some(select),
        SetExpr::Query(inner) => first_select(&inner.body),
        SetExpr::SetOperation { left, .. } => first_select(left),
        _ => None,
    }
}

fn name_columns_in(query: &mut SetExpr) {
    match query {
        SetExpr::Query(inner) => name_columns_in(&mut inner.body),
        SetExpr::SetOperation { left, right, .. } => {
            [left, right].into_iter().for_each(|it| name_columns_in(it))
        }
        SetExpr::Select(select) => {
            let mut seen = HashSet::new();
            for (index, item) in select.projection.iter_mut().enumerate() {
                let (expr, name) = match &*item {
                    SelectItem::UnnamedExpr(
                        it @ (Expr::Identifier(_) | Expr::CompoundIdentifier(_)),
                    ) if seen.insert(name_of(it)) => continue,
                    SelectItem::ExprWithAlias { alias, .. } if seen.insert(alias.value.clone()) => {
                        continue;
                    }
                    SelectItem::UnnamedExpr(expr) => (expr.clone(), name_of(expr)),
                    SelectItem::ExprWithAlias { expr, alias } => {
                        (expr.clone(), alias.value.clone())
                    }
                    _ => continue,
                };
                *item = SelectItem::ExprWithAlias {
                    expr,
                    alias: number_name(&name, index),
                };
            }
        }
        _ => {}
    }
}

pub fn name_of(expr: &Expr) -> String {
    let name = match expr {
        Expr::Identifier(name) => Some(name.value.clone()),
        Expr::CompoundIdentifier(path) => path.last().map(|it| it.value.clone()),
        Expr::Function(call) => call.name.0.last().map(|it| it.to_string().to_lowercase()),
        Expr::Cast { expr, .. } | Expr::Nested(expr) => Some(name_of(expr)),
        _ => None,
    };
    name.unwrap_or_else(|| "?column?".into())
}
