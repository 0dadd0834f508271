//! [`Session`]: carries out statements.

mod answer;
mod follow;
mod insert;
mod select;

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use datafusion::execution::memory_pool::FairSpillPool;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use futures_util::future::LocalBoxFuture;
use indicatif::ProgressBar;
use klamm_inspect::units::memory_size;
use klamm_sql_data::{Type, Value};
use klamm_sql_language::{Create, Emit, Select, Statement};
use klamm_sql_planner::Plan;
use klamm_sql_queries::{Catalog, Failures};
use klamm_sql_read::{Metadata, Source};
use klamm_sql_tables::{Cluster, Inputs, RepeatableView, TableCache};

pub use answer::{Answer, Columns, Rows, table_of};
pub use insert::known_columns;
pub use select::Query;

use select::PLAN_COLUMN;

/// Without a limit, one merge takes all memory from the other sorts.
const MERGED_RUNS_MAX: usize = 8;

/// The options that apply to all statements.
#[derive(Clone, clap::Args)]
pub struct Settings {
    /// Memory for sorts, groups and joins, beyond which they spill to TMPDIR
    #[arg(long, value_name = "SIZE", default_value = "2GiB", value_parser = memory_size)]
    pub memory: usize,
    /// How many records at each end of a partition determine the columns
    #[arg(long, value_name = "N|all", default_value = "1000", value_parser = parse_sample)]
    pub sample: i64,
    /// Skip and count the records that can't be read
    #[arg(long)]
    pub skip_malformed: bool,
}

fn parse_sample(text: &str) -> Result<i64> {
    match text.parse() {
        Ok(count @ 1..) => Ok(count),
        _ if text.eq_ignore_ascii_case("all") => Ok(i64::MAX),
        _ => bail!("expected a positive number, or all"),
    }
}

/// Carries out one user's statements.
#[derive(Clone)]
pub struct Session {
    /// The user's connections.
    pub cluster: Cluster,
    /// The options for all statements.
    pub settings: Settings,
    /// The memory that all queries share, and the files that they spill to.
    pub runtime: Arc<RuntimeEnv>,
    /// Remembers which of the user's queries have failed.
    pub failures: Failures,
    /// Only a server has one.
    pub cache: Option<Arc<TableCache>>,
    /// Set during a transaction whose queries must see the same records.
    pub view: Option<Arc<RepeatableView>>,
}

impl Session {
    /// A session with its own memory, and without a cache.
    pub fn new(cluster: Cluster, settings: Settings) -> Result<Session> {
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(FairSpillPool::new(settings.memory)))
            .with_max_spill_merge_fan_in(MERGED_RUNS_MAX)
            .build_arc()?;
        Ok(Session {
            cluster,
            settings,
            runtime,
            failures: Failures::default(),
            cache: None,
            view: None,
        })
    }

    /// Another user's, which shares its memory.
    pub fn for_user(&self, cluster: Cluster) -> Session {
        Session {
            cluster,
            failures: Failures::default(),
            ..self.clone()
        }
    }

    /// `progress` counts the offsets that a query reads.
    ///
    /// The future is boxed so that it is compiled here, and not in each crate that awaits it.
    pub fn run<'a>(
        &'a self,
        statement: &'a Statement,
        progress: &'a ProgressBar,
    ) -> LocalBoxFuture<'a, Result<Answer>> {
        Box::pin(self.carry_out(statement, progress))
    }

    async fn carry_out(&self, statement: &Statement, progress: &ProgressBar) -> Result<Answer> {
        let catalog = Catalog::open(&self.cluster);
        let done = |what: &str, name: &str| Answer::Done(vec![format!("{what} query {name}")]);
        Ok(match statement {
            Statement::Select(select, Emit::Changes { limit }) => {
                Answer::Rows(follow::start(self, select, *limit).await?)
            }
            Statement::InsertValues(target, values) => {
                insert::write_values(self, target, values).await?
            }
            Statement::InsertSelect(it) => Answer::Done(
                catalog
                    .await?
                    .insert(it, self.look_up(&it.select).await?.sources)
                    .await?,
            ),
            Statement::Select(select, Emit::Once) => {
                Query::new(self, select).await?.run(progress).await?
            }
            Statement::Describe(select) => Answer::Rows(self.describe(select).await?),
            Statement::ShowTables => Answer::Rows(self.show_tables().await?),
            Statement::ShowQueries => Answer::Rows(Rows::of_values(
                &Catalog::STATUS_COLUMNS,
                catalog.await?.statuses().await?,
            )?),
            Statement::ShowCreate(name) => {
                Answer::Text("statement", catalog.await?.get(name)?.description())
            }
            Statement::Create(create) => Answer::Done(self.create(create, catalog.await?).await?),
            Statement::ExplainCreate(it) => {
                let sources = self.look_up(&it.select).await?.sources;
                let plan = Plan::new(it.kind, &it.select, &sources, &it.options).await?;
                Answer::Text(PLAN_COLUMN, plan.logical.to_string())
            }
            Statement::Pause(name) => {
                catalog.await?.pause(name).await?;
                done("paused", name)
            }
            Statement::Resume(name) => {
                catalog.await?.resume(name).await?;
                done("resumed", name)
            }
            Statement::Alter(name, options) => {
                Answer::Done(catalog.await?.alter(name, options).await?)
            }
            Statement::Drop {
                name,
                if_exists,
                deletes_topic,
            } => match catalog.await? {
                catalog if *if_exists && !catalog.has(name) => Answer::Done(Vec::new()),
                mut catalog => Answer::Done(catalog.drop_query(name, *deletes_topic).await?),
            },
        })
    }

    pub(crate) async fn look_up(&self, select: &Select) -> Result<Inputs> {
        self.cluster
            .look_up(select, self.settings.sample, None)
            .await
    }

    async fn create(&self, create: &Create, mut catalog: Catalog) -> Result<Vec<String>> {
        let name = &create.name;
        if catalog.has(name) {
            ensure!(
                create.if_not_exists,
                "the query {name} exists already; DROP QUERY {name} DELETE TOPIC removes it"
            );
            return Ok(vec![format!("the query {name} exists already")]);
        }
        let Inputs {
            sources, snapshots, ..
        } = self.look_up(&create.select).await?;
        let partitions = snapshots
            .values()
            .map(|it| it.len() as i32)
            .fold(1, i32::max);
        catalog.create(create, sources, partitions).await?;
        let mut messages = vec![format!(
            "created {} {name}; it runs while there is a worker: klamm sql serve",
            create.kind.name()
        )];
        messages.extend(catalog.warn_of_empty_partitions(name).await);
        Ok(messages)
    }

    async fn describe(&self, select: &Select) -> Result<Rows> {
        let sources = self.look_up(select).await?.sources;
        let sources = Vec::from_iter(sources.into_values().map(|it| Source {
            metadata: Metadata::ALL.into(),
            ..it
        }));
        let rows = sources
            .iter()
            .flat_map(Source::columns)
            .map(|it| vec![Value::text(it.name), Value::text(it.kind.to_string())]);
        Rows::of_values(&[("name", Type::Text), ("type", Type::Text)], rows)
    }

    async fn show_tables(&self) -> Result<Rows> {
        let topics = self.cluster.tables().await?;
        let rows = topics.iter().map(|it| {
            vec![
                Value::text(it.name.to_string()),
                Value::Integer(it.partitions.len() as i64),
            ]
        });
        Rows::of_values(&[("name", Type::Text), ("partitions", Type::Bigint)], rows)
    }
}
