//! [`Plan`]: DataFusion's plan of a query as operators that can run continuously, or the reason why it can't.

mod aggregate;
mod clock;
mod join;
mod keys;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure, Context, Result};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{plan_err, DFSchema, NullHandling};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan, Volatility};
use datafusion::optimizer::{self as rules, Optimizer};

use super::expression::Expression;
use super::operators::{Aggregate, Join};
use super::results::Results;
use super::step::Step;
use crate::language::{self, time_of, window_of, Dialect, Kind, Options, Select, Sources};
use crate::read::Source;
use crate::tables::{Bounds, TopicTable};

pub struct Plan {
    pub logical: LogicalPlan,
    pub results: Results,
    /// The inputs whose keys the results have, byte for byte.
    pub key_topics: Vec<String>,
    pub(super) flow: Flow,
}

/// The rows of a part of the query.
pub struct Flow {
    /// Several after a union.
    pub branches: Vec<Branch>,
    /// Why its rows can change, if they can.
    changes: Option<&'static str>,
}

pub struct Branch {
    pub origin: Origin,
    pub steps: Vec<Step>,
}

/// An operator comes with the number of its input's columns that are its key.
pub enum Origin {
    Scan(Box<Scan>),
    Latest(Flow),
    Aggregate(Aggregate, usize, Flow),
    Join(Box<Join>, usize, [Flow; 2]),
}

#[derive(Clone)]
pub struct Scan {
    pub source: Source,
    pub columns: Option<Vec<usize>>,
    pub bounds: Bounds,
    /// A row's event time, if an operator needs it.
    pub clock: Option<Expression>,
}

impl Flow {
    fn new(origin: Origin, changes: Option<&'static str>) -> Flow {
        Flow {
            branches: vec![Branch {
                origin,
                steps: Vec::new(),
            }],
            changes,
        }
    }

    pub fn has_state(&self) -> bool {
        self.branches
            .iter()
            .any(|it| !matches!(it.origin, Origin::Scan(_)))
    }

    fn then(mut self, step: Step) -> Flow {
        self.branches
            .iter_mut()
            .for_each(|it| it.steps.push(step.clone()));
        self
    }
}

impl Plan {
    pub async fn new(
        kind: Kind,
        select: &Select,
        sources: &Sources,
        options: &Options,
    ) -> Result<Plan> {
        let context = language::context(Default::default(), Default::default());
        let table = |source: &Source| {
            Arc::new(TopicTable {
                source: source.clone(),
                scans: None,
            }) as _
        };
        let written = select.plan(&context, sources, table).await?;
        let mut planner = Planner {
            session: context.state(),
            sources,
            kind,
            dialect: select.dialect,
            local_times: select.local_times(sources)?,
            grace: options.grace,
            uses_grace: false,
        };
        planner.plan(written).context("it can't run continuously")
    }
}

struct Planner<'a> {
    session: SessionState,
    sources: &'a Sources,
    kind: Kind,
    dialect: Dialect,
    local_times: BTreeSet<String>,
    grace: Option<Duration>,
    uses_grace: bool,
}

impl Planner<'_> {
    fn plan(&mut self, written: LogicalPlan) -> Result<Plan> {
        written.apply(|node| node.apply_expressions(|it| it.apply(check_expression)))?;
        let logical = self.optimize(written)?;
        let flow = self.flow(&logical, None)?;
        if let (Kind::Stream, Some(reason)) = (self.kind, flow.changes) {
            bail!("a stream's rows never change, but {reason}. Use CREATE TABLE");
        }
        ensure!(
            self.grace.is_none() || self.uses_grace,
            "a grace needs GROUP BY with tumble or hop, or a join that limits time in both directions, directly on records"
        );
        let selected = logical
            .schema()
            .fields()
            .find("_key")
            .map(|(index, _)| index);
        let key_topics = match self.kind {
            Kind::Stream if selected.is_none() || !self.dialect.is_first() => {
                flow.key_topics(selected)
            }
            _ => Vec::new(),
        };
        let (mut results, columns) = Results::new(self.kind, logical.schema(), &self.local_times)?;
        results.has_key &= key_topics.is_empty();
        let flow = flow.then(self.projection(&columns, logical.schema())?);
        Ok(Plan {
            logical,
            results,
            key_topics,
            flow,
        })
    }

    /// With few rules, since they decide which columns the state has. `tests::stored` notices if that changes.
    fn optimize(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let analyzed = self.session.analyzer().execute_and_check(
            plan,
            self.session.config_options(),
            |_, _| (),
        )?;
        let optimizer = Optimizer::with_rules(vec![
            Arc::new(rules::simplify_expressions::SimplifyExpressions::new()),
            Arc::new(rules::replace_distinct_aggregate::ReplaceDistinctWithAggregate::new()),
            Arc::new(rules::extract_equijoin_predicate::ExtractEquijoinPredicate::new()),
            Arc::new(rules::push_down_filter::PushDownFilter::new()),
            Arc::new(rules::optimize_projections::OptimizeProjections::new()),
        ]);
        Ok(optimizer.optimize(analyzed, &self.session, |_, _| ())?)
    }

    /// `clock` is the event time or window that a later operator needs, in terms of this node's columns.
    fn flow(&mut self, node: &LogicalPlan, clock: Option<&Expr>) -> Result<Flow> {
        let mut input = |index| {
            let clock = clock.and_then(|it| clock::in_input(it, node, index));
            self.flow(node.inputs()[index], clock.as_ref())
        };
        Ok(match node {
            LogicalPlan::TableScan(scan) => self.scan(scan, clock)?,
            LogicalPlan::SubqueryAlias(_) => input(0)?,
            LogicalPlan::Projection(it) => {
                input(0)?.then(self.projection(&it.expr, it.input.schema())?)
            }
            LogicalPlan::Filter(it) => input(0)?.then(Step::Filter(
                self.expression(&it.predicate, it.input.schema())?,
            )),
            LogicalPlan::Unnest(it) => match (
                &it.list_type_columns[..],
                &it.struct_type_columns[..],
                it.options.null_handling,
            ) {
                ([(column, list)], [], nulls @ (NullHandling::Drop | NullHandling::Preserve))
                    if list.depth == 1 =>
                {
                    input(0)?.then(Step::Unnest {
                        column: *column,
                        keeps_null: nulls == NullHandling::Preserve,
                    })
                }
                _ => bail!("unnest takes one list in each SELECT"),
            },
            LogicalPlan::Union(union) => {
                let mut all = Flow {
                    branches: Vec::new(),
                    changes: None,
                };
                for index in 0..union.inputs.len() {
                    let flow = input(index)?.then(Step::Tag(index as i64));
                    all.changes = all.changes.or(flow.changes);
                    all.branches.extend(flow.branches);
                }
                all
            }
            LogicalPlan::Aggregate(aggregate) => self.aggregate(aggregate)?,
            LogicalPlan::Join(join) => self.join(join)?,
            LogicalPlan::Sort(_) => {
                bail!("ORDER BY needs the end of its input. Sort when you query the result")
            }
            LogicalPlan::Limit(_) => bail!(
                "LIMIT and OFFSET need an order of all rows. Use them when you query the result"
            ),
            LogicalPlan::Window(_) => bail!(
                "OVER needs an order of all rows. Use GROUP BY, with tumble or hop for windows"
            ),
            LogicalPlan::EmptyRelation(_) | LogicalPlan::Values(_) => {
                bail!("each SELECT must read a topic")
            }
            other => bail!("this isn't supported: {}", other.display()),
        })
    }

    fn scan(&self, scan: &TableScan, clock: Option<&Expr>) -> Result<Flow> {
        let source = self
            .sources
            .get(scan.table_name.table())
            .context("each SELECT must read a topic")?;
        let clock = match clock.map(window_of).transpose()?.flatten() {
            Some((time, _)) => Some(time_of(time, &scan.projected_schema)?),
            None => clock.cloned(),
        };
        let scan = Scan {
            source: source.clone(),
            columns: scan.projection.clone(),
            bounds: Bounds::of(&scan.filters),
            clock: clock
                .map(|it| self.expression(&it, &scan.projected_schema))
                .transpose()?,
        };
        let records = Flow::new(Origin::Scan(scan.into()), None);
        Ok(match source.is_latest {
            true => Flow::new(
                Origin::Latest(records.then(Step::CheckKey(0..1))),
                Some("a key's latest value does"),
            ),
            false => records,
        })
    }

    fn expression(&self, expr: &Expr, input: &DFSchema) -> Result<Expression> {
        Ok(Expression::new(expr, input, &self.session)?)
    }

    fn projection(&self, columns: &[Expr], input: &DFSchema) -> Result<Step> {
        columns
            .iter()
            .map(|it| self.expression(it, input))
            .collect::<Result<_>>()
            .map(Step::Project)
    }
}

fn check_expression(expr: &Expr) -> datafusion::error::Result<TreeNodeRecursion> {
    match expr {
        Expr::ScalarFunction(call) if call.func.signature().volatility != Volatility::Immutable => {
            plan_err!(
                "{}() would have another value each time that a row is computed",
                call.name()
            )
        }
        Expr::ScalarSubquery(_)
        | Expr::InSubquery(_)
        | Expr::Exists(_)
        | Expr::SetComparison(_) => {
            plan_err!("a subquery is only supported in FROM. Use a join")
        }
        Expr::GroupingSet(_) => {
            plan_err!("ROLLUP, CUBE and GROUPING SETS aren't supported. Use UNION ALL")
        }
        _ => Ok(TreeNodeRecursion::Continue),
    }
}
