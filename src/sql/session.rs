//! [`Session`]: carries out statements.

use std::sync::Arc;

use anyhow::{bail, ensure, Result};
use datafusion::arrow::datatypes::Schema;
use klamm_command::error::CliError;
use klamm_command::output::{inform, print_document};
use klamm_inspect::units::memory_size;
use klamm_model::SQL_PREFIX;

use crate::continuous::Plan;
use crate::data::{batch_of, Field, Row, Type, Value};
use crate::language::{parse, Create, Select, Statement};
use crate::output::{Format, Printer};
use crate::queries::Catalog;
use crate::read::{Metadata, Source};
use crate::select;
use crate::tables::{Cluster, Slice};

#[derive(clap::Args)]
pub struct Settings {
    /// Output format
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        default_value = "table",
        value_name = "FORMAT"
    )]
    pub output: Format,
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

pub struct Session {
    pub cluster: Cluster,
    pub settings: Settings,
}

impl Session {
    /// Stops at the first error, or at Ctrl-C. Nothing runs unless all statements can be parsed.
    pub async fn run_script(&self, script: &str) -> Result<()> {
        let statements = parse(script)?;
        ensure!(
            statements.len() < 2 || self.settings.output != Format::Parquet,
            "a Parquet file holds the result of one statement"
        );
        for statement in &statements {
            tokio::select! {
                outcome = self.run(statement) => outcome?,
                _ = tokio::signal::ctrl_c() => return Err(CliError::Interrupted.into()),
            }
        }
        Ok(())
    }

    async fn run(&self, statement: &Statement) -> Result<()> {
        let catalog = Catalog::open(&self.cluster);
        let done = |what: &str, name: &str| inform(&format!("{what} query {name}"));
        match statement {
            Statement::Select(query) => select::run(self, query).await,
            Statement::Describe(query) => self.describe(query).await,
            Statement::ShowTables => self.show_tables().await,
            Statement::ShowQueries => {
                self.print(&Catalog::STATUS_COLUMNS, catalog.await?.statuses().await?)
            }
            Statement::ShowCreate(name) => {
                self.print_text("statement", catalog.await?.get(name)?.statement())
            }
            Statement::Create(create) => self.create(create, catalog.await?).await,
            Statement::ExplainCreate(Create {
                kind,
                options,
                select,
                ..
            }) => {
                let (sources, _) = self.cluster.look_up(select, self.settings.sample).await?;
                self.print_text(
                    "plan",
                    Plan::new(*kind, select, &sources, options)
                        .await?
                        .logical
                        .to_string(),
                )
            }
            Statement::Pause(name) => catalog
                .await?
                .pause(name)
                .await
                .map(|()| done("paused", name)),
            Statement::Resume(name) => catalog
                .await?
                .resume(name)
                .await
                .map(|()| done("resumed", name)),
            Statement::Alter(name, options) => catalog
                .await?
                .alter(name, options)
                .await
                .map(|()| done("altered", name)),
            Statement::Drop {
                name,
                if_exists,
                deletes_topic,
            } => match catalog.await? {
                catalog if *if_exists && !catalog.has(name) => Ok(()),
                mut catalog => catalog
                    .drop_query(name, *deletes_topic)
                    .await
                    .map(|()| done("dropped", name)),
            },
        }
    }

    async fn create(&self, create: &Create, mut catalog: Catalog) -> Result<()> {
        let name = &create.name;
        match (catalog.has(name), create.if_not_exists) {
            (true, true) => inform(&format!("the query {name} exists already")),
            (true, false) => {
                bail!("the query {name} exists already; DROP QUERY {name} DELETE TOPIC removes it")
            }
            (false, _) => {
                let (sources, snapshots) = self
                    .cluster
                    .look_up(&create.select, self.settings.sample)
                    .await?;
                let partitions = snapshots
                    .values()
                    .map(|it| it.len() as i32)
                    .fold(1, i32::max);
                catalog.create(create, sources, partitions).await?;
                inform(&format!(
                    "created {} {name}; it runs while there is a worker: klamm sql serve",
                    create.kind.name()
                ));
                let waits = create.options.grace.is_some() && create.options.idle_timeout.is_none();
                let is_uneven = |slices: &[Slice]| {
                    slices.iter().any(|it| it.len() == 0) && slices.iter().any(|it| it.len() > 0)
                };
                if let Some((topic, _)) = snapshots.iter().find(|(_, it)| waits && is_uneven(it)) {
                    inform(&format!("{topic} has empty partitions, so windows stay open until a current record arrives. To close them anyway: ALTER QUERY {name} SET (idle_timeout = '10 seconds')"));
                }
            }
        }
        Ok(())
    }

    async fn describe(&self, query: &Select) -> Result<()> {
        let (sources, _) = self.cluster.look_up(query, self.settings.sample).await?;
        let sources = Vec::from_iter(sources.into_values().map(|it| Source {
            metadata: Metadata::ALL.into(),
            ..it
        }));
        let rows = sources
            .iter()
            .flat_map(Source::columns)
            .map(|it| vec![Value::text(it.name), Value::text(it.kind.to_string())]);
        self.print(
            &[("name", Type::Text), ("type", Type::Text)],
            rows.collect(),
        )
    }

    async fn show_tables(&self) -> Result<()> {
        let mut topics = self.cluster.client.admin().list_topics().await?;
        topics.retain(|it| !it.is_internal && !it.name.starts_with(SQL_PREFIX));
        let rows = topics.iter().map(|it| {
            vec![
                Value::text(it.name.to_string()),
                Value::Integer(it.partitions.len() as i64),
            ]
        });
        self.print(
            &[("name", Type::Text), ("partitions", Type::Bigint)],
            rows.collect(),
        )
    }

    /// For people with its lines, and otherwise as a single cell.
    pub fn print_text(&self, column: &str, text: String) -> Result<()> {
        match self.settings.output {
            Format::Table => Ok(print_document(&text)?),
            _ => self.print(&[(column, Type::Text)], vec![vec![Value::text(text)]]),
        }
    }

    fn print(&self, columns: &[(&str, Type)], rows: Vec<Row>) -> Result<()> {
        let fields = columns
            .iter()
            .map(|(name, kind)| Field::new(*name, kind.clone()).to_arrow());
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let mut printer = Printer::start(self.settings.output, &schema)?;
        printer.print(&batch_of(&schema, &rows.concat(), rows.len())?)?;
        printer.finish()
    }
}
