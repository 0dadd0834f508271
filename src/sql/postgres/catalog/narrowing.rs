//! Finds the topics whose columns a query asks for.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{self, BinaryOperator, Expr, SetExpr, TableFactor, Visitor};
use klamm_sql_language::{Select, fill, visit};

use super::functions::asks_for_search_path;
use super::name_of;
use crate::dialect::{self, rewrite_expressions};

const TABLES_OF_COLUMNS: [&str; 2] = ["pg_attribute", "information_schema.columns"];
/// The topics, with the names by which conditions choose among them.
const TOPICS: &str = "SELECT attrelid FROM (SELECT oid AS attrelid, topic AS relname, topic AS table_name, 'public' AS table_schema FROM topics)";
const NAMES: [&str; 4] = ["attrelid", "relname", "table_name", "table_schema"];

/// A query for their OIDs, or `None` if it asks for no columns.
pub fn topics_with_columns(syntax: &ast::Statement) -> Option<ast::Statement> {
    let mut uses = Uses::default();
    _ = visit(syntax, &mut uses);
    let condition = match &uses.conditions[..] {
        [] => return None,
        [Some(only)] => Some(on_topics(only)),
        _ => None,
    };
    let mut statement = Select::parse_syntax(TOPICS).ok()?;
    if let ast::Statement::Query(query) = &mut statement
        && let SetExpr::Select(select) = &mut *query.body
    {
        select.selection = condition;
    }
    Some(statement)
}

/// Keeps the parts of a condition that depend on nothing but the topic.
fn on_topics(condition: &Expr) -> Expr {
    if let Expr::BinaryOp {
        left,
        op: BinaryOperator::And,
        right,
    } = condition
    {
        return fill("$0 AND $1", &[&on_topics(left), &on_topics(right)]);
    }
    let mut condition = condition.clone();
    _ = rewrite_expressions(&mut condition, |it| Ok(asks_for_search_path(it)));
    let outcome = rewrite_expressions(&mut condition, |expr| {
        match (&*expr, dialect::name_of(expr)) {
            (Expr::Identifier(_) | Expr::CompoundIdentifier(_), name)
                if NAMES.contains(&&*name) =>
            {
                Ok(Some(Expr::Identifier(ast::Ident::new(name))))
            }
            (
                Expr::Identifier(_)
                | Expr::CompoundIdentifier(_)
                | Expr::Subquery(_)
                | Expr::InSubquery { .. }
                | Expr::Exists { .. },
                _,
            ) => anyhow::bail!("it depends on more"),
            _ => Ok(None),
        }
    });
    outcome.map_or_else(|_| fill("true", &[]), |()| condition)
}

#[derive(Default)]
struct Uses {
    /// The `WHERE` of each `SELECT` around the table that is being visited.
    enclosing: Vec<Option<Expr>>,
    /// The same for each use of a table of columns.
    conditions: Vec<Option<Expr>>,
}

impl Visitor for Uses {
    type Break = ();

    fn pre_visit_select(&mut self, select: &ast::Select) -> ControlFlow<()> {
        self.enclosing.push(select.selection.clone());
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &ast::Select) -> ControlFlow<()> {
        self.enclosing.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
        if matches!(table, TableFactor::Table { name, .. } if TABLES_OF_COLUMNS.contains(&&*name_of(name)))
        {
            self.conditions
                .push(self.enclosing.last().cloned().flatten());
        }
        ControlFlow::Continue(())
    }
}
