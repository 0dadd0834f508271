//! [`Definition`]: a continuous query, as the cluster stores it in JSON.

use anyhow::Result;
use klamm_inspect::queries::application;
use klamm_model::TopicId;
use serde::{Deserialize, Serialize};

use crate::continuous::Plan;
use crate::language::{Dialect, Kind, Options, Select, Sources};

pub use klamm_inspect::queries::State;

/// A worker must not run a later release's query without knowing all of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// Also that of its result.
    pub name: String,
    /// The result's. It tells the query from an earlier one with the same name.
    pub topic_id: TopicId,
    pub schema_id: u32,
    pub kind: Kind,
    pub select: String,
    #[serde(default, skip_serializing_if = "Dialect::is_first")]
    pub dialect: Dialect,
    pub sources: Sources,
    pub options: Options,
    pub state: State,
}

impl Definition {
    pub async fn plan(&self) -> Result<Plan> {
        let mut select = Select::parse(&self.select)?;
        select.dialect = self.dialect;
        Plan::new(self.kind, &select, &self.sources, &self.options).await
    }

    /// The name of its group and of its state directory, and the beginning of its internal topics' names.
    pub fn application(&self, prefix: &str) -> String {
        application(prefix, &self.name, self.topic_id)
    }

    pub fn statement(&self) -> String {
        format!(
            "CREATE {} \"{}\"{} AS {}",
            self.kind.name().to_uppercase(),
            self.name,
            self.options,
            self.select
        )
    }
}
