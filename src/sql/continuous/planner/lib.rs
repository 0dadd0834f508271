//! [`Plan`]: DataFusion's plan of a query as operators that can run continuously, or the reason why it can't.

mod aggregate;
mod calls;
mod clock;
mod columns;
mod definition;
mod join;
mod layout;
mod over;
mod panes;
mod result;
mod rewrites;
mod subqueries;
#[cfg(test)]
mod tests;
mod trace;
mod trends;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, NullHandling, plan_err};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, TableScan, Volatility};
use datafusion::optimizer::{self as rules, Optimizer};
use datafusion::prelude::SessionConfig;
use klamm_sql_data::array_of;
use klamm_sql_functions::{instant_and_zone, time_of, window_of};
use klamm_sql_language::{
    self as language, Dialect, Kind, MISPLACED_SESSION, Options, Select, Sources, expand_sessions,
    session_of,
};
use klamm_sql_operators::{Check, Expression, Limits, Step, nullable};
use klamm_sql_output::{explain, without_jargon};
use klamm_sql_read::{Bounds, Schemas, Source};
use klamm_sql_tables::TopicTable;
use klamm_sql_topology::{
    Dataflow, Destination, Flow, LocalQuery, Operator, Origin, Results, Scan, Stateful,
};
use klamm_streams::Topology;

pub use definition::{DEFAULT_IDLE_TIMEOUT, Definition};
pub use layout::Layout;
pub use trace::Clock;

/// With the limits of the tests, a few rows make an operator pause.
const LIMITS: Limits = match cfg!(test) {
    true => Limits {
        result_bytes_max: 1 << 10,
        first_count_max: 2,
    },
    false => Limits::DEFAULT,
};

/// `R` says how its rows are written.
pub struct Plan<R = Results> {
    /// DataFusion's optimised plan, which `EXPLAIN` shows.
    pub logical: LogicalPlan,
    /// How the rows are written.
    pub results: R,
    /// The inputs whose keys the results have, byte for byte.
    pub key_topics: Vec<String>,
    /// What the operators store.
    pub layout: Layout,
    /// By how much event time can have passed a result's own time, if it has a grace.
    pub delay: Option<Duration>,
    /// The event times of its inputs, if it has a grace.
    pub clocks: Vec<Clock>,
    /// The value of each field of the result, in terms of the columns of `logical`.
    values: Vec<Expr>,
    flow: Flow,
    dialect: Dialect,
    is_in_one_task: bool,
}

impl Plan {
    /// Fails with the reason if the query can't run continuously as this kind.
    pub async fn new(
        kind: Kind,
        select: &Select,
        sources: &Sources,
        options: &Options,
    ) -> Result<Plan> {
        let (mut planner, written) = Planner::new(kind, select, sources, options).await?;
        let plan = planner
            .plan(written)
            .and_then(|it| planner.add_result(it, select, options));
        plan.map_err(not_continuous)
    }

    /// The topology that runs the query and writes its results.
    pub fn topology(&self, schemas: &Schemas, destination: &Destination<'_>) -> Topology {
        self.dataflow()
            .topology(&self.results, schemas, destination)
    }

    /// Counts the integers for which 10.0 would give another result than 10.
    fn uses_of_integers(&self) -> Result<usize> {
        layout::uses_of_integers(&self.logical)
    }
}

impl<R> Plan<R> {
    fn dataflow(&self) -> Dataflow<'_> {
        Dataflow {
            flow: &self.flow,
            dialect: self.dialect,
            is_in_one_task: self.is_in_one_task,
        }
    }
}

/// Plans a query that runs in this process and writes no result.
pub async fn local_query(
    select: &Select,
    sources: &Sources,
    schemas: &Schemas,
) -> Result<LocalQuery> {
    let (mut planner, written) =
        Planner::new(Kind::Table, select, sources, &Options::default()).await?;
    let plan = planner.plan(written).map_err(not_continuous)?;
    LocalQuery::new(plan.dataflow(), nullable(plan.logical.schema()), schemas)
}

struct Planner<'a> {
    session: SessionState,
    sources: &'a Sources,
    kind: Kind,
    dialect: Dialect,
    grace: Option<Duration>,
    /// `None` until an operator uses the grace.
    delay: Option<Duration>,
    clocks: Vec<Clock>,
    layout: Layout,
}

impl<'a> Planner<'a> {
    /// Also returns the query's plan as it was written.
    async fn new(
        kind: Kind,
        select: &Select,
        sources: &'a Sources,
        options: &Options,
    ) -> Result<(Planner<'a>, LogicalPlan)> {
        let mut config = SessionConfig::new();
        config
            .options_mut()
            .optimizer
            .enable_physical_uncorrelated_scalar_subquery = false;
        let context = language::context(config, Default::default());
        let table = |source: &Source| {
            Arc::new(TopicTable {
                source: source.clone(),
                scans: None,
            }) as _
        };
        let written = select.plan_as_written(&context, sources, table).await?;
        let planner = Planner {
            session: context.state(),
            sources,
            kind,
            dialect: select.dialect,
            grace: options.grace,
            delay: None,
            clocks: Vec::new(),
            layout: Layout::default(),
        };
        Ok((planner, written))
    }

    fn plan(&mut self, mut written: LogicalPlan) -> Result<Plan<()>> {
        written.apply_with_subqueries(|node| {
            node.apply_expressions(|it| it.apply(check_expression))
        })?;
        written = expand_sessions(written, |it| self.has_session_operator(it))?;
        if self.dialect == Dialect::Current {
            written = written
                .transform_up_with_subqueries(rewrites::rewrite)?
                .data;
        }
        let logical = self.optimize(
            written
                .transform_up_with_subqueries(over::limit_as_rank)?
                .data,
        )?;
        let flow = self.flow(&logical, None)?;
        if let (Kind::Stream, Some(reason)) = (self.kind, flow.changes) {
            bail!("a stream's rows never change, but {reason}. Use CREATE TABLE");
        }
        ensure!(
            self.grace.is_none() || self.delay.is_some(),
            "a grace needs GROUP BY with tumble, hop or session, OVER with ORDER BY a timestamp, an ASOF JOIN, or a join that limits \
             time in both directions, directly on records"
        );
        Ok(Plan {
            logical,
            results: (),
            key_topics: Vec::new(),
            layout: Layout::default(),
            delay: self.delay,
            clocks: Vec::new(),
            values: Vec::new(),
            dialect: self.dialect,
            is_in_one_task: false,
            flow,
        })
    }

    /// With few rules, since they decide which columns the state has. The [`Layout`] shows if that changes.
    fn optimize(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let analyzed = self.session.analyzer().execute_and_check(
            plan,
            self.session.config_options(),
            |_, _| (),
        )?;
        let optimizer = Optimizer::with_rules(vec![
            Arc::new(rules::simplify_expressions::SimplifyExpressions::new()),
            Arc::new(rules::replace_distinct_aggregate::ReplaceDistinctWithAggregate::new()),
            Arc::new(rules::decorrelate_predicate_subquery::DecorrelatePredicateSubquery::new()),
            Arc::new(rules::scalar_subquery_to_join::ScalarSubqueryToJoin::new()),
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
            LogicalPlan::Filter(it) => {
                let rows = self.filtered(&it.input, &it.predicate, clock)?;
                rows.then(Step::Filter(
                    self.expression(&it.predicate, it.input.schema())?,
                ))
            }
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
                let mut all = Flow::default();
                for index in 0..union.inputs.len() {
                    let flow = input(index)?.then(Step::Tag(index as i64));
                    all.changes = all.changes.or(flow.changes);
                    all.branches.extend(flow.branches);
                }
                all
            }
            LogicalPlan::Aggregate(aggregate) => self.aggregate(aggregate)?,
            LogicalPlan::Join(join) => self.join(join)?,
            LogicalPlan::AsOfJoin(join) => self.as_of_join(join)?,
            LogicalPlan::Window(window) => self.over(window, None)?,
            LogicalPlan::Sort(_) => {
                bail!("ORDER BY needs a LIMIT. Otherwise sort when you query the result")
            }
            LogicalPlan::Limit(_) => bail!("LIMIT and OFFSET need ORDER BY, and constant numbers"),
            LogicalPlan::EmptyRelation(_) | LogicalPlan::Values(_) => {
                bail!("each SELECT must read a topic, except for VALUES that are joined with one")
            }
            other => bail!("this isn't supported: {}", other.display()),
        })
    }

    /// The input of a filter, which can make `OVER` a top-N.
    fn filtered(
        &mut self,
        node: &LogicalPlan,
        filter: &Expr,
        clock: Option<&Expr>,
    ) -> Result<Flow> {
        match node {
            LogicalPlan::Window(window) => self.over(window, Some(filter)),
            LogicalPlan::Projection(it) => match (&*it.input, clock::in_input(filter, node, 0)) {
                (LogicalPlan::Window(window), filter) => Ok(self
                    .over(window, filter.as_ref())?
                    .then(self.projection(&it.expr, &window.schema)?)),
                _ => self.flow(node, clock),
            },
            _ => self.flow(node, clock),
        }
    }

    fn scan(&mut self, scan: &TableScan, clock: Option<&Expr>) -> Result<Flow> {
        let source = self
            .sources
            .get(scan.table_name.table())
            .context("each SELECT must read a topic")?;
        let clock = match clock.map(window_of).transpose()?.flatten() {
            Some((time, _)) => Some(time_of(
                instant_and_zone(time).map_or(time, |it| it.0),
                &scan.projected_schema,
            )?),
            None => clock.cloned(),
        };
        let schema = &scan.projected_schema;
        (self.clocks).extend(
            clock
                .iter()
                .map(|time| Clock::new(source, scan, time.clone())),
        );
        let scan = plan_scan(&self.session, source, scan, clock.as_ref())?;
        let records = Flow::new(Origin::Scan(scan.into()), schema, None);
        if !source.is_latest {
            return Ok(records);
        }
        self.layout
            .add_input(&Vec::from_iter(columns_of(schema)), 0, schema)?;
        Ok(self.stateful(
            Operator::Latest,
            1,
            vec![records],
            schema,
            Some("a key's latest value does (an ASOF JOIN with a grace can enrich a stream)"),
        ))
    }

    /// An operator's input. Its rows have the keys, the columns, and the event time if there is one.
    fn input(
        &mut self,
        node: &LogicalPlan,
        keys: &[Expr],
        columns: &[Expr],
        time: Option<&Expr>,
    ) -> Result<Flow> {
        let (rows, all) = (
            self.flow(node, time)?,
            Vec::from_iter(keys.iter().chain(columns).chain(time).cloned()),
        );
        let check = time.map(|_| Check::Time(all.len() - 1));
        Ok(self
            .keyed(rows, &all, keys.len(), node.schema())?
            .checked(check.as_slice()))
    }

    /// Gives an operator these columns, of which the first are its key.
    fn keyed(
        &mut self,
        rows: Flow,
        columns: &[Expr],
        keys: usize,
        schema: &DFSchema,
    ) -> Result<Flow> {
        self.layout.add_input(columns, keys, schema)?;
        Ok(rows
            .then(self.projection(columns, schema)?)
            .checked(&[Check::Key(0..keys)]))
    }

    fn stateful(
        &mut self,
        operator: Operator,
        keys: usize,
        inputs: Vec<Flow>,
        results: &DFSchema,
        changes: Option<&'static str>,
    ) -> Flow {
        self.layout.add_operator(operator.name(), results);
        let stateful = Stateful {
            operator,
            keys,
            inputs,
            rows_change: changes.is_some(),
        };
        Flow::new(Origin::State(stateful.into()), results, changes)
    }

    fn has_grace_for(&self, time: &Expr, node: &LogicalPlan) -> bool {
        self.grace.is_some() && clock::in_records(time, node, self.sources).is_some()
    }

    /// For an operator whose results wait for `micros` plus the grace.
    fn use_grace(&mut self, micros: i64) -> Option<Duration> {
        let delay = self.grace? + Duration::from_micros(micros.unsigned_abs());
        self.delay = self.delay.max(Some(delay));
        self.grace
    }

    fn expression(&self, expr: &Expr, input: &DFSchema) -> Result<Expression> {
        plan_expression(&self.session, expr, input)
    }

    fn projection(&self, columns: &[Expr], input: &DFSchema) -> Result<Step> {
        columns
            .iter()
            .map(|it| self.expression(it, input))
            .collect::<Result<_>>()
            .map(Step::Project)
    }
}

fn plan_scan(
    session: &SessionState,
    source: &Source,
    table: &TableScan,
    clock: Option<&Expr>,
) -> Result<Scan> {
    Ok(Scan {
        source: source.clone(),
        columns: table.projection.clone(),
        bounds: Bounds::of(&table.filters),
        clock: clock
            .map(|time| plan_expression(session, time, &table.projected_schema))
            .transpose()?,
    })
}

fn plan_expression(session: &SessionState, expr: &Expr, input: &DFSchema) -> Result<Expression> {
    expr.apply(|it| match it {
        Expr::ScalarSubquery(_)
        | Expr::InSubquery(_)
        | Expr::Exists(_)
        | Expr::SetComparison(_) => plan_err!("this subquery isn't supported. Use a join"),
        _ if session_of(it).is_some() => plan_err!("{MISPLACED_SESSION}"),
        _ => Ok(TreeNodeRecursion::Continue),
    })?;
    let (kind, expr) = (expr.get_type(input)?, expr.clone().unalias_nested().data);
    // Fails for a type that rows can't hold, and for a window without a valid size.
    array_of(&kind, &[])?;
    expr.exists(|part| window_of(part).map(|_| false))?;
    let tables = input.iter().map(|(table, _)| table.cloned()).collect();
    let input = DFSchema::from_field_specific_qualified_schema(tables, &nullable(input))?;
    let column = expr
        .try_as_col()
        .and_then(|column| input.maybe_index_of_column(column));
    let function = session.create_physical_expr(expr, &input)?;
    Ok(Expression::new(function, kind, column))
}

fn not_continuous(error: anyhow::Error) -> anyhow::Error {
    anyhow!(
        "it can't run continuously: {}",
        without_jargon(&explain(error).to_string())
    )
}

fn columns_of(schema: &DFSchema) -> impl Iterator<Item = Expr> + '_ {
    schema.iter().map(Expr::from)
}

fn check_expression(expr: &Expr) -> datafusion::error::Result<TreeNodeRecursion> {
    match expr {
        Expr::ScalarFunction(call)
            if call.func.signature().volatility != Volatility::Immutable
                && session_of(expr).is_none() =>
        {
            plan_err!(
                "{}() would have another value each time that a row is computed",
                call.name()
            )
        }
        Expr::GroupingSet(_) => {
            plan_err!("ROLLUP, CUBE and GROUPING SETS aren't supported. Use UNION ALL")
        }
        _ => Ok(TreeNodeRecursion::Continue),
    }
}
