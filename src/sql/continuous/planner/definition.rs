//! [`Definition`]: a continuous query, as the cluster stores it in JSON.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use klamm_inspect::queries::{State, application};
use klamm_model::TopicId;
use klamm_sql_language::{Dialect, Encoding, Kind, Options, Select, Sources};
use klamm_sql_read::Source;
use klamm_streams::{Config, Error};
use serde::{Deserialize, Serialize};

use super::Plan;
use super::layout::Layout;

/// The option `idle_timeout` of a query that doesn't set it.
pub const DEFAULT_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A worker must not run a later release's query without knowing all of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// Also that of its result, unless it is an insert.
    pub name: String,
    /// The result's. It tells the query from an earlier one with the same name.
    pub topic_id: TopicId,
    /// The registry's id for the schema of the result's values.
    pub schema_id: u32,
    /// The same for its keys, if they have a schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_schema_id: Option<u32>,
    /// Whether the result is a stream or a table.
    pub kind: Kind,
    /// The `SELECT`, as it was written.
    pub select: String,
    /// The rules by which the query is planned.
    #[serde(default, skip_serializing_if = "Dialect::is_first")]
    pub dialect: Dialect,
    /// The inputs, with the columns that the query sees.
    pub sources: Sources,
    /// Release 0.3.0 didn't store it.
    #[serde(default, skip_serializing_if = "Layout::is_empty")]
    pub layout: Layout,
    /// If set, records from partitions below this number are written to the same partition, which keeps their order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_partitions: Option<i32>,
    /// What `WITH (…)` and `ALTER QUERY` have set.
    pub options: Options,
    /// Whether the query is to run.
    pub state: State,
    /// Whether it has committed offsets, if it shares its topic. Otherwise its results show that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_started: Option<bool>,
}

impl Definition {
    /// The one that it writes.
    pub fn topic(&self) -> &str {
        self.options
            .target
            .as_ref()
            .map_or(&self.name, |it| &it.topic)
    }

    /// Plans the query again. Fails if that plan would store its state differently.
    pub async fn plan(&self) -> Result<Plan> {
        let mut select = Select::parse(&self.select)?;
        select.dialect = self.dialect;
        let plan = Plan::new(self.kind, &select, &self.sources, &self.options).await?;
        if !self.dialect.is_first() && plan.layout != self.layout {
            let reason = "this release would store its state differently: run it with the release that created it, or create it again";
            return Err(Error::Invalid(reason.into()).into());
        }
        Ok(plan)
    }

    /// Fails unless its state and its earlier results stay valid with the wider source.
    pub async fn widened(&self, current: &Source, wider: &Source) -> Result<(Definition, Plan)> {
        let (mut query, select) = (self.clone(), Select::parse(&self.select)?);
        for (name, source) in query.sources.iter_mut().filter(|(_, it)| *it == current) {
            *source = wider.clone();
            ensure!(
                select.uses.tables[name].allows(source)?,
                "the column's type is declared"
            );
        }
        let plan = query.plan().await.map_err(|_| {
            anyhow!("its state or its expressions depend on the columns that it has")
        })?;
        let (before, value) = (self.plan().await?, &plan.results.value);
        ensure!(
            value.encoding != Encoding::Protobuf
                || value.fields.starts_with(&before.results.value.fields),
            "a field of Protobuf can't change its type or its number"
        );
        ensure!(
            plan.uses_of_integers()? >= before.uses_of_integers()?,
            "it divides or converts the column as an integer"
        );
        Ok((query, plan))
    }

    /// Adds its options to a worker's.
    pub fn configure(&self, mut config: Config) -> Config {
        let options = &self.options;
        let idle_timeout = self.idle_timeout();
        if let (Some(grace), None, Dialect::Second) =
            (options.grace, options.idle_timeout, self.dialect)
        {
            config = config.idle_only_when_live(idle_timeout + grace);
        }
        if self.waits_for_records() {
            config = config.wait_for_idle_partitions();
        }
        set_aside(options, config.idle_timeout(idle_timeout))
    }

    /// Whether only records advance its event time, and never the wall clock.
    pub fn waits_for_records(&self) -> bool {
        self.options.grace.is_some()
            && self.options.idle_timeout.is_none()
            && self.dialect == Dialect::Current
    }

    /// After this long without rows, an operator's time moves on with its inputs or the wall clock.
    pub fn idle_timeout(&self) -> Duration {
        match self.waits_for_records() {
            true => DEFAULT_IDLE_TIMEOUT,
            false => self.options.idle_timeout.unwrap_or(DEFAULT_IDLE_TIMEOUT) + self.input_delay(),
        }
    }

    /// For how long other queries hold back the rows of its inputs.
    pub fn input_delay(&self) -> Duration {
        let delays = self
            .sources
            .values()
            .filter_map(|it| Some(it.written_by?.delay));
        delays.max().unwrap_or_default()
    }

    /// The name of its group and of its state directory, and the beginning of its internal topics' names.
    pub fn application(&self, prefix: &str) -> String {
        application(prefix, &self.name, self.topic_id)
    }

    /// The statement, with a comment on the rules of an earlier release if the query keeps them.
    pub fn description(&self) -> String {
        let differences = String::from_iter(
            self.dialect
                .differences()
                .iter()
                .map(|rule| format!("\n   - {rule}")),
        );
        match differences.is_empty() {
            true => self.statement(),
            false => format!(
                "{}\n/* Unlike a new query, it keeps these rules of the release that created it:{differences}\n*/",
                self.statement()
            ),
        }
    }

    /// The statement that would create this query.
    pub fn statement(&self) -> String {
        if let Some(target) = &self.options.target {
            return format!("INSERT INTO {target}{} {}", self.options, self.select);
        }
        format!(
            "CREATE {} \"{}\"{} AS {}",
            self.kind.name().to_uppercase(),
            self.name,
            self.options,
            self.select
        )
    }
}

/// Adds the topics for the records that a query can't use.
pub(crate) fn set_aside(options: &Options, config: Config) -> Config {
    let config = options
        .dead_letters
        .iter()
        .fold(config, Config::dead_letters);
    options
        .late_records
        .iter()
        .fold(config, Config::late_records)
}
