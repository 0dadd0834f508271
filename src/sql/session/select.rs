//! [`Query`]: runs a `SELECT` once, within its memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::{SessionConfig, SessionContext};
use futures_util::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use klamm_model::lock;
use klamm_sql_language::{self as language, Select};
use klamm_sql_read::Source;
use klamm_sql_tables::{Inputs, Scans, TopicTable};

use super::Session;
use super::answer::{Answer, Columns, Rows};

pub const PLAN_COLUMN: &str = "plan";
/// A sort merges its spilled runs in this part of the memory.
const MERGE_SHARE: usize = 16;
const FRUGAL_BATCH_ROWS: usize = 128;

/// A `SELECT` that runs once.
pub struct Query<'a> {
    session: &'a Session,
    select: &'a Select,
    inputs: Inputs,
}

/// A query that has its first rows.
struct Started {
    scans: Arc<Scans>,
    first: Option<RecordBatch>,
    rest: SendableRecordBatchStream,
}

impl<'a> Query<'a> {
    /// Looks up the query's topics, and fixes the offsets up to which it reads them.
    pub async fn new(session: &'a Session, select: &'a Select) -> Result<Query<'a>> {
        let (cluster, sample) = (&session.cluster, session.settings.sample);
        let mut inputs = cluster
            .look_up(select, sample, session.cache.as_deref())
            .await?;
        if let Some(view) = &session.view
            && view.restrict(cluster, &mut inputs).await?
        {
            cluster.resample(select, sample, &mut inputs).await?;
        }
        Ok(Query {
            session,
            select,
            inputs,
        })
    }

    /// The plan before any analysis, which can't run.
    pub async fn outline(&self) -> Result<(SessionContext, LogicalPlan)> {
        Ok(self.plan(SessionConfig::new(), None).await?)
    }

    /// The names of the result's timestamps that aren't instants.
    pub fn local_times(&self) -> Result<BTreeSet<String>> {
        Ok(self.select.local_times(&self.inputs.sources)?)
    }

    /// Those of its answer, without running it.
    pub async fn columns(&self) -> Result<Columns> {
        if self.select.is_explain() {
            return Ok(Rows::of_text(PLAN_COLUMN, String::new())?.columns);
        }
        let (context, plan) = self.outline().await?;
        let state = context.state();
        let plan = state
            .analyzer()
            .execute_and_check(plan, state.config_options(), |_, _| ())?;
        Ok(Columns {
            schema: plan.schema().inner().clone(),
            local_times: self
                .select
                .local_columns(plan.schema().inner(), &self.inputs.sources)?,
        })
    }

    /// Returns when the first rows are ready. A query that runs out of memory before then is tried again with a plan that needs
    /// less.
    pub async fn run(&self, progress: &ProgressBar) -> Result<Answer> {
        if let Some(view) = self
            .session
            .view
            .as_ref()
            .filter(|_| !self.select.is_explain())
        {
            view.note_use(&self.session.cluster, &self.inputs).await?;
        }
        let Started { scans, first, rest } = match self.start(SessionConfig::new(), progress).await
        {
            Err(error) if matches!(error.find_root(), DataFusionError::ResourcesExhausted(_)) => {
                self.start(frugal(), progress).await?
            }
            started => started?,
        };
        if self.select.is_explain() {
            let plans = first
                .iter()
                .flat_map(|it| it.column(1).as_string::<i32>())
                .flatten()
                .map(str::trim_end);
            let reads = lock(&scans.planned).join("\n");
            return Ok(Answer::Text(
                PLAN_COLUMN,
                Vec::from_iter(plans.chain([&*reads])).join("\n\n"),
            ));
        }
        let columns = Columns {
            schema: rest.schema(),
            local_times: self
                .select
                .local_columns(&rest.schema(), &self.inputs.sources)?,
        };
        Ok(Answer::Rows(Rows {
            skipped: scans.skipped.clone(),
            notices: self
                .session
                .failures
                .warnings(&self.session.cluster, &self.inputs.sources)
                .await,
            ..Rows::new(columns, stream::iter(first.map(Ok)).chain(rest).err_into())
        }))
    }

    async fn start(&self, config: SessionConfig, progress: &ProgressBar) -> PlanResult<Started> {
        let Session {
            cluster, settings, ..
        } = self.session;
        progress.reset();
        progress.set_length(0);
        let scans = Arc::new(Scans {
            cluster: cluster.clone(),
            snapshots: self.inputs.snapshots.clone(),
            cached: self.inputs.cached.clone(),
            progress: progress.clone(),
            skipped: settings.skip_malformed.then(Default::default),
            planned: Default::default(),
        });
        let merge_bytes = settings.memory / MERGE_SHARE / config.target_partitions();
        let (context, plan) = self
            .plan(
                config.with_sort_spill_reservation_bytes(merge_bytes),
                Some(&scans),
            )
            .await?;
        let mut rest = context
            .execute_logical_plan(plan)
            .await?
            .execute_stream()
            .await?;
        Ok(Started {
            scans,
            first: rest.try_next().await?,
            rest,
        })
    }

    async fn plan(
        &self,
        config: SessionConfig,
        scans: Option<&Arc<Scans>>,
    ) -> PlanResult<(SessionContext, LogicalPlan)> {
        let context = language::context(config, self.session.runtime.clone());
        let table = |source: &Source| {
            Arc::new(TopicTable {
                source: source.clone(),
                scans: scans.cloned(),
            }) as _
        };
        let plan = self
            .select
            .plan(&context, &self.inputs.sources, table)
            .await?;
        Ok((context, plan))
    }
}

/// For a second attempt. A join that sorts can spill, and needs two partitions.
fn frugal() -> SessionConfig {
    let mut config = SessionConfig::new()
        .with_target_partitions(2)
        .with_batch_size(FRUGAL_BATCH_ROWS);
    config.options_mut().optimizer.prefer_hash_join = false;
    config
}
