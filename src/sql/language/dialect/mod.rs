//! [`Dialect`]: the rules that give a query PostgreSQL's answer. Every query is planned here, however it is sent or run.
//!
//! | Step | Files | Corrects |
//! |---|---|---|
//! | Before planning | `precedence`, `clauses`, `rows`, `syntax`, `names` | What DataFusion would misread or refuse |
//! | While planning | `planner`, with `untyped` | Operators and literals for which DataFusion has no type |
//! | After planning | `plan` and `scope`, with `calls`, `casts`, `operands`, `operators` and `zone` | Each expression, by its operands' [`kind::Kind`] |
//!
//! The rules of release 0.4.0, in `crate::time` and `crate::decimals`, apply as well.

mod calls;
mod casts;
mod clauses;
mod kind;
mod names;
mod operands;
mod operators;
mod plan;
mod planner;
mod precedence;
mod rows;
mod scope;
mod syntax;
mod untyped;
mod zone;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::planner::ExprPlanner;
use datafusion::prelude::{SQLOptions, SessionContext};
use datafusion::sql::sqlparser::ast;
use klamm_sql_functions::{JsonOperators, postgres_functions};
use serde::{Deserialize, Serialize};

use crate::decimals::DecimalLiterals;
use crate::{Sources, time};

pub use names::{number_name, visible_name};
pub(crate) use operands::is_span;

/// The rules by which a query is planned. A stored query keeps them, since its state, keys and schema depend on them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Dialect {
    /// Times and decimal literals are computed as in DataFusion, and a stream writes the column `_key` as text.
    #[default]
    #[serde(rename = "0.3")]
    First,
    /// Times are PostgreSQL's, but numbers, casts and operators are DataFusion's.
    #[serde(rename = "0.4")]
    Second,
    /// The rules of each new query.
    #[serde(rename = "0.5")]
    Current,
}

impl Dialect {
    /// Whether the rules are [`Dialect::First`].
    pub fn is_first(&self) -> bool {
        *self == Dialect::First
    }

    /// How a stored query with these rules differs from a new one, in a sentence for each difference.
    pub fn differences(self) -> &'static [&'static str] {
        const ALL: [&str; 8] = [
            "Times follow DataFusion's rules, a decimal times 1.19 is a double, and a selected _key is text.",
            "^ is a bitwise XOR, and || binds as tightly as *.",
            "A sum of integers and extract() divide without a fraction, and a cast to an integer drops the fraction.",
            "1.19 is a double, so that 0.1 + 0.2 isn't 0.3. A quotient of decimals has four more places, and is cut off.",
            "A double that is divided by zero, or overflows, becomes Infinity or NaN.",
            "In (a, b) = (c, d), NULL equals NULL.",
            "Doubles, times, bytes and lists are cast to text in DataFusion's formats.",
            "Without idle_timeout, event time follows the wall clock in a pause, which can make later records late.",
        ];
        match self {
            Dialect::First => &ALL,
            Dialect::Second => &ALL[1..],
            Dialect::Current => &[],
        }
    }

    /// Plans a statement whose tables the context has. Refuses any statement that does more than read. `zone` is the session's
    /// time zone, unless that is UTC.
    pub async fn plan(
        self,
        context: &SessionContext,
        mut statement: ast::Statement,
        sources: &Sources,
        zone: Option<&str>,
    ) -> Result<LogicalPlan> {
        self.install(context, zone.is_none())?;
        self.correct_syntax(&mut statement, sources, zone)?;
        let mut planned = plan_as_written(context, statement.clone()).await;
        // Only the planner knows the columns of a `*`.
        if planned.is_err() && self == Dialect::Current && names::number_duplicates(&mut statement)
        {
            planned = plan_as_written(context, statement).await.or(planned);
        }
        let plan = planned?;
        let queries_only = SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false);
        queries_only.verify_plan(&plan)?;
        match self {
            Dialect::Current => plan::correct(plan, sources, zone.map(zone::Zone)),
            Dialect::First | Dialect::Second => Ok(plan),
        }
    }

    pub(crate) fn correct_syntax(
        self,
        statement: &mut ast::Statement,
        sources: &Sources,
        zone: Option<&str>,
    ) -> Result<()> {
        if self == Dialect::Current {
            precedence::correct(statement);
            clauses::correct(statement)?;
            syntax::correct(statement)?;
        }
        match self {
            Dialect::First => Ok(()),
            Dialect::Second | Dialect::Current => {
                time::rewrite(statement, sources, self, zone.is_none())
            }
        }
    }

    fn install(self, context: &SessionContext, is_utc: bool) -> Result<()> {
        let add = |planner: Arc<dyn ExprPlanner>| context.clone().register_expr_planner(planner);
        if self == Dialect::Current {
            postgres_functions()
                .into_iter()
                .for_each(|function| context.register_udf(function));
            add(Arc::new(planner::Operators { is_utc }))?;
        }
        if !self.is_first() {
            add(Arc::new(DecimalLiterals(self)))?;
            add(Arc::new(JsonOperators))?;
            time::install(context)?;
        }
        Ok(())
    }
}

async fn plan_as_written(
    context: &SessionContext,
    statement: ast::Statement,
) -> Result<LogicalPlan> {
    let statement = datafusion::sql::parser::Statement::Statement(statement.into());
    context.state().statement_to_plan(statement).await
}
