//! Klamm's dialect: its own statements, and what it adds to DataFusion's queries.

mod debezium;
mod decimals;
mod declared;
mod dialect;
mod exact;
mod grouped_lists;
mod lateral;
mod options;
mod select;
mod sessions;
mod spelling;
mod statement;
mod table_function;
mod time;
mod values;
mod walk;
mod wildcards;

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::{Result, TableReference};
use datafusion::datasource::TableProvider;
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::functions_aggregate::percentile_cont::percentile_cont_udaf;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::planner::TypePlanner;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::sqlparser::ast;
use klamm_sql_data::Type;
use klamm_sql_functions::{ExactPercentile, text_functions, window_functions};
use klamm_sql_read::Source;

pub use dialect::{Dialect, number_name, visible_name};
pub use options::{Encoding, Options, Target, parse_duration};
pub use select::{Select, Sources, Table, Uses};
pub use sessions::{MISPLACED_SESSION, expand_sessions, session_of};
pub use spelling::resolve;
pub use statement::{Create, Emit, Input, Insert, Kind, Statement, is_complete, parse, parse_each};
pub use time::{arguments_of, fill, text_of};
pub use values::cells_of;
pub use walk::{
    visit, visit_expressions, visit_expressions_mut, visit_mut, visit_relations,
    visit_relations_mut,
};

/// A context for one statement.
pub fn context(mut config: SessionConfig, runtime: Arc<RuntimeEnv>) -> SessionContext {
    let options = config.options_mut();
    // `Select` matches names itself, since JSON's are often in mixed case.
    options.sql_parser.enable_ident_normalization = false;
    options.sql_parser.map_string_types_to_utf8view = false;
    // Scans are parallel already, and a partition's rows keep their order.
    options.optimizer.enable_round_robin_repartition = false;
    // This rule would compute `SELECT id, 1 / n … WHERE id > 5` before the filter, and fail on rows that aren't in the result.
    let mut rules = PhysicalOptimizer::new().rules;
    rules.retain(|rule| rule.name() != ProjectionPushdown::new().name());
    let state = SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(runtime)
        .with_default_features()
        .with_physical_optimizer_rules(rules)
        .with_type_planner(Arc::new(Microseconds))
        .with_relation_planners(vec![Arc::new(lateral::LateralUnnest)])
        .with_analyzer_rule(Arc::new(exact::ExactNumbers));
    let context = SessionContext::new_with_state(state.build());
    window_functions()
        .into_iter()
        .chain([sessions::function()])
        .chain(text_functions())
        .for_each(|it| context.register_udf(it));
    context.register_udaf(ExactPercentile(percentile_cont_udaf()).into());
    context
}

impl Select {
    /// The names of the columns and fields that are certain to be local times, if they are timestamps.
    pub fn local_times(&self, sources: &Sources) -> Result<BTreeSet<String>> {
        if self.dialect.is_first() {
            return Ok(BTreeSet::new());
        }
        let mut statement = self.spelled_as_in(sources);
        self.dialect
            .correct_syntax(&mut statement, sources, self.zone.as_deref())?;
        Ok(time::local_times(&statement, sources, self.dialect))
    }

    /// The same for a result that has been planned. In a session with a zone, the type of an instant has that zone.
    pub fn local_columns(&self, result: &Schema, sources: &Sources) -> Result<BTreeSet<String>> {
        let is_local =
            |field: &&FieldRef| matches!(field.data_type(), DataType::Timestamp(_, None));
        match self.zone {
            Some(_) => Ok(result
                .fields()
                .iter()
                .filter(is_local)
                .map(|field| field.name().clone())
                .collect()),
            None => self.local_times(sources),
        }
    }

    /// The plan before any analysis, with a table for each source.
    pub async fn plan(
        &self,
        context: &SessionContext,
        sources: &Sources,
        table: impl Fn(&Source) -> Arc<dyn TableProvider>,
    ) -> Result<LogicalPlan> {
        expand_sessions(self.plan_as_written(context, sources, table).await?, |_| {
            false
        })
    }

    /// The same, but it can't run if it has sessions.
    pub async fn plan_as_written(
        &self,
        context: &SessionContext,
        sources: &Sources,
        table: impl Fn(&Source) -> Arc<dyn TableProvider>,
    ) -> Result<LogicalPlan> {
        for (name, source) in sources {
            let table = match self
                .uses
                .tables
                .get(name)
                .is_some_and(|it| it.has_change_events)
            {
                true => debezium::view(name, source, table(source))?,
                false => table(source),
            };
            context.register_table(TableReference::bare(&**name), table)?;
        }
        let mut plan = self
            .dialect
            .plan(
                context,
                self.spelled_as_in(sources),
                sources,
                self.zone.as_deref(),
            )
            .await?;
        if self.dialect == Dialect::Current {
            plan = self.without_metadata_in_sets(plan)?;
        }
        plan.apply_with_subqueries(|node| exact::check_join(node, self.uses.has_wildcard))?;
        grouped_lists::expand(plan)
    }
}

/// Gives `TIMESTAMP` the unit of topics' columns. In nanoseconds it would end in 2262.
#[derive(Debug)]
struct Microseconds;

impl TypePlanner for Microseconds {
    fn plan_type_field(&self, kind: &ast::DataType) -> Result<Option<FieldRef>> {
        let is_timestamp = matches!(kind, ast::DataType::Timestamp(None, _));
        Ok(is_timestamp.then(|| Field::new("", Type::Timestamp.to_arrow(), true).into()))
    }
}
