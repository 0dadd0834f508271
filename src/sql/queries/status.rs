//! `SHOW QUERIES`.

use anyhow::Result;
use klamm_inspect::queries::Query;
use klamm_sql_data::{Row, Type, Value};
use klamm_sql_planner::Definition;

use super::Catalog;

pub use klamm_inspect::queries::{ERROR_INTERVAL_MS, Report};

impl Catalog {
    /// The columns of `SHOW QUERIES`.
    pub const STATUS_COLUMNS: [(&str, Type); 10] = [
        ("name", Type::Text),
        ("kind", Type::Text),
        ("state", Type::Text),
        ("workers", Type::Bigint),
        ("lag", Type::Bigint),
        ("late", Type::Bigint),
        ("in_future", Type::Bigint),
        ("dead_letters", Type::Bigint),
        ("error", Type::Text),
        ("waits_for", Type::Text),
    ];

    /// A row with the [status columns](Self::STATUS_COLUMNS) for each query.
    pub async fn statuses(&mut self) -> Result<Vec<Row>> {
        self.reports.refresh().await?;
        let mut rows = Vec::new();
        for (name, query) in &self.definitions.entries {
            rows.push(match query {
                Ok(query) => self.status(query).await?,
                Err(reason) => {
                    let unknown = vec![Value::Null; Self::STATUS_COLUMNS.len() - 3];
                    [
                        vec![Value::text(name.clone())],
                        unknown,
                        vec![Value::text(reason.clone()), Value::Null],
                    ]
                    .concat()
                }
            });
        }
        Ok(rows)
    }

    async fn status(&self, definition: &Definition) -> Result<Row> {
        let query = Query {
            prefix: &self.prefix,
            application: definition.application(&self.prefix),
            state: &definition.state,
            inputs: definition.sources.values().map(|it| &*it.topic).collect(),
        };
        let reports = self.reports.entries.iter();
        let reports = reports.filter_map(|(key, it)| Some((&**key, it.as_ref().ok()?)));
        let status = query.status(&self.cluster.client.admin(), reports).await?;
        Ok(vec![
            Value::text(definition.name.clone()),
            Value::text(definition.kind.name()),
            Value::text(status.state),
            Value::Integer(status.workers as i64),
            status.lag.map_or(Value::Null, Value::Integer),
            Value::Integer(status.late as i64),
            Value::Integer(status.in_future as i64),
            Value::Integer(status.dead_letters as i64),
            status.error.map_or(Value::Null, Value::text),
            self.waits_for(definition)
                .await
                .map_or(Value::Null, Value::text),
        ])
    }
}
