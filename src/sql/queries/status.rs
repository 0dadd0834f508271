//! `SHOW QUERIES`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use klamm_client::{GroupMembers, PartitionLag};
use klamm_model::Timestamp;
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use serde::{Deserialize, Serialize};

use super::definition::{Definition, State};
use super::Catalog;
use crate::data::{Row, Type, Value};

/// A worker repeats its error this often. After three times as long, that worker is taken to be gone.
pub const ERROR_INTERVAL_MS: i64 = 10_000;
/// Tasks announce their time in internal topics each second, which is no lag.
const ANNOUNCEMENT_AGE_MAX: Duration = Duration::from_secs(3);

/// What a worker has seen since it started a query.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    pub late: u64,
    pub in_future: u64,
    pub dead_letters: u64,
    /// What it is trying to get past, and about when it last tried.
    pub error: Option<(String, Timestamp)>,
}

impl Catalog {
    pub const STATUS_COLUMNS: [(&str, Type); 9] = [
        ("name", Type::Text),
        ("kind", Type::Text),
        ("state", Type::Text),
        ("workers", Type::Bigint),
        ("lag", Type::Bigint),
        ("late", Type::Bigint),
        ("in_future", Type::Bigint),
        ("dead_letters", Type::Bigint),
        ("error", Type::Text),
    ];

    pub async fn statuses(&mut self) -> Result<Vec<Row>> {
        self.reports.refresh().await?;
        let mut rows = Vec::new();
        for (name, query) in &self.definitions.entries {
            rows.push(match query {
                Ok(query) => self.status(query).await?,
                Err(reason) => {
                    let unknown = vec![Value::Null; Self::STATUS_COLUMNS.len() - 2];
                    [
                        vec![Value::text(name.clone())],
                        unknown,
                        vec![Value::text(reason.clone())],
                    ]
                    .concat()
                }
            });
        }
        Ok(rows)
    }

    async fn status(&self, query: &Definition) -> Result<Row> {
        let application = query.application(&self.prefix);
        let group = self
            .cluster
            .client
            .admin()
            .group_members(&application)
            .await?;
        let workers = BTreeSet::from_iter(
            group
                .iter()
                .flat_map(|it| &it.members)
                .map(|it| &it.client_id),
        )
        .len();
        let reports = self
            .reports
            .entries
            .iter()
            .filter(|(key, _)| key.starts_with(&application))
            .flat_map(|(_, it)| it);
        let total = |count: fn(&Report) -> u64| {
            Value::Integer(reports.clone().map(count).sum::<u64>() as i64)
        };
        let is_recent =
            |(_, at): &&(String, Timestamp)| Timestamp::now().0 - at.0 < 3 * ERROR_INTERVAL_MS;
        let (state, error) = match (
            &query.state,
            reports.clone().flat_map(|it| &it.error).find(is_recent),
        ) {
            (State::Active, Some((error, _))) => ("retrying", Some(error)),
            (State::Active, None) if workers == 0 => ("no worker", None),
            (State::Active, None) => ("running", None),
            (State::Paused, _) => ("paused", None),
            (State::Failed(error), _) => ("failed", Some(error)),
            (State::Dropping, _) => ("dropping", None),
        };
        Ok(vec![
            Value::text(query.name.clone()),
            Value::text(query.kind.name()),
            Value::text(state),
            Value::Integer(workers as i64),
            self.lag(query, group.as_ref())
                .await
                .map_or(Value::Null, Value::Integer),
            total(|it| it.late),
            total(|it| it.in_future),
            total(|it| it.dead_letters),
            error.cloned().map_or(Value::Null, Value::text),
        ])
    }

    /// The offsets that are unread in its inputs and between its stages. `None` if a partition is unavailable.
    async fn lag(&self, query: &Definition, group: Option<&GroupMembers>) -> Option<i64> {
        let admin = self.cluster.client.admin();
        let mut begun = match group {
            Some(group) => admin.group_lag(group).await.ok()?,
            None => Vec::new(),
        };
        begun.retain(|it| it.committed.is_some());
        let is_announcement = |it: &&PartitionLag| {
            it.topic.starts_with(&self.prefix)
                && it.behind.is_some_and(|age| age < ANNOUNCEMENT_AGE_MAX)
        };
        let mut lag = begun
            .iter()
            .filter(|it| !is_announcement(it))
            .map(PartitionLag::records)
            .sum::<Option<i64>>()?;
        let begun = BTreeSet::from_iter(begun.iter().map(|it| (&*it.topic, it.partition)));
        for topic in BTreeSet::from_iter(query.sources.values().map(|it| &*it.topic)) {
            let starts = admin.list_offsets(topic, EARLIEST_TIMESTAMP).await.ok()?;
            let ends = admin.list_offsets(topic, LATEST_TIMESTAMP).await.ok()?;
            let others = starts
                .iter()
                .zip(&ends)
                .filter(|((partition, _), _)| !begun.contains(&(topic, *partition)));
            lag += others
                .map(|((_, start), (_, end))| end.0 - start.0)
                .sum::<i64>();
        }
        Some(lag)
    }
}
