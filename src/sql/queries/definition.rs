//! [`Definition`]: a continuous query, as the cluster stores it in JSON.

use std::time::Duration;

use anyhow::Result;
use klamm_inspect::queries::application;
use klamm_model::TopicId;
use klamm_streams::{Config, Error};
use serde::{Deserialize, Serialize};

use crate::continuous::{Layout, Plan};
use crate::language::{Dialect, Kind, Options, Select, Sources};

pub use klamm_inspect::queries::State;

pub const DEFAULT_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A worker must not run a later release's query without knowing all of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// Also that of its result, unless it is an insert.
    pub name: String,
    /// The result's. It tells the query from an earlier one with the same name.
    pub topic_id: TopicId,
    pub schema_id: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_schema_id: Option<u32>,
    pub kind: Kind,
    pub select: String,
    #[serde(default, skip_serializing_if = "Dialect::is_first")]
    pub dialect: Dialect,
    pub sources: Sources,
    /// Release 0.3.0 didn't store it.
    #[serde(default, skip_serializing_if = "Layout::is_empty")]
    pub layout: Layout,
    /// If set, records from partitions below this number are written to the same partition, which keeps their order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_partitions: Option<i32>,
    pub options: Options,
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

    /// Adds its options to a worker's.
    pub fn configure(&self, mut config: Config) -> Config {
        let options = &self.options;
        let idle_timeout =
            options.idle_timeout.unwrap_or(DEFAULT_IDLE_TIMEOUT) + self.input_delay();
        if let (Some(grace), None, Dialect::Current) =
            (options.grace, options.idle_timeout, self.dialect)
        {
            config = config.idle_only_when_live(idle_timeout + grace);
        }
        options
            .dead_letters
            .iter()
            .fold(config.idle_timeout(idle_timeout), Config::dead_letters)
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
