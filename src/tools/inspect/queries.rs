//! The status of a continuous query, from what `klamm sql` and its workers have stored in the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use klamm_client::{Admin, ClientError, GroupMembers, PartitionLag};
use klamm_model::{Collect, Timestamp, TopicId};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};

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

/// What its user wants a query to do, unless it has failed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Active,
    Paused,
    Failed(String),
    /// Some of its state may be gone, so it can't be resumed.
    Dropping,
}

/// The name of a query's group, and the beginning of its internal topics' names and of its reports' keys. `result` is the id
/// of its topic.
pub fn application(prefix: &str, name: &str, result: TopicId) -> String {
    format!("{prefix}{name:.40}-{:.12}", result.0.simple().to_string())
}

pub struct Query<'a> {
    /// Of its user's topics.
    pub prefix: &'a str,
    pub application: String,
    pub state: &'a State,
    pub inputs: BTreeSet<&'a str>,
}

pub struct Status {
    pub state: &'static str,
    pub workers: usize,
    /// `None` if a partition is unavailable.
    pub lag: Option<i64>,
    pub late: u64,
    pub in_future: u64,
    pub dead_letters: u64,
    pub error: Option<String>,
}

impl Query<'_> {
    /// `reports` are those of all its user's queries, with their keys.
    pub async fn status<'r>(
        &self,
        admin: &Admin,
        reports: impl Iterator<Item = (&'r str, &'r Report)>,
    ) -> Result<Status, ClientError> {
        let group = admin.group_members(&self.application).await?;
        let status = self.status_without_lag(group.as_ref(), reports);
        Ok(Status {
            lag: self.lag(admin, group.as_ref()).await,
            ..status
        })
    }

    /// The lag takes several requests for each input.
    pub fn status_without_lag<'r>(
        &self,
        group: Option<&GroupMembers>,
        reports: impl Iterator<Item = (&'r str, &'r Report)>,
    ) -> Status {
        let own = reports.filter(|(key, _)| key.starts_with(&self.application));
        let reports = Vec::from_iter(own.map(|(_, report)| report));
        let members = group.iter().flat_map(|it| &it.members);
        let workers = members.map(|it| &it.client_id).collect_set().len();
        let is_recent =
            |(_, at): &&(String, Timestamp)| Timestamp::now().0 - at.0 < 3 * ERROR_INTERVAL_MS;
        let (state, error) = match (
            self.state,
            reports.iter().flat_map(|it| &it.error).find(is_recent),
        ) {
            (State::Active, Some((error, _))) => ("retrying", Some(error)),
            (State::Active, None) if workers == 0 => ("no worker", None),
            (State::Active, None) => ("running", None),
            (State::Paused, _) => ("paused", None),
            (State::Failed(error), _) => ("failed", Some(error)),
            (State::Dropping, _) => ("dropping", None),
        };
        Status {
            state,
            workers,
            lag: None,
            late: reports.iter().map(|it| it.late).sum(),
            in_future: reports.iter().map(|it| it.in_future).sum(),
            dead_letters: reports.iter().map(|it| it.dead_letters).sum(),
            error: error.cloned(),
        }
    }

    /// The offsets that are unread in its inputs and between its stages.
    async fn lag(&self, admin: &Admin, group: Option<&GroupMembers>) -> Option<i64> {
        let mut begun = match group {
            Some(group) => admin.group_lag(group).await.ok()?,
            None => Vec::new(),
        };
        begun.retain(|it| it.committed.is_some());
        let is_announcement = |it: &&PartitionLag| {
            it.topic.starts_with(self.prefix)
                && it.behind.is_some_and(|age| age < ANNOUNCEMENT_AGE_MAX)
        };
        let unread = begun.iter().filter(|it| !is_announcement(it));
        let mut lag = unread.map(PartitionLag::records).sum::<Option<i64>>()?;
        let begun = begun
            .iter()
            .map(|it| (&*it.topic, it.partition))
            .collect_set();
        for topic in &self.inputs {
            let starts = admin.list_offsets(topic, EARLIEST_TIMESTAMP).await.ok()?;
            let ends = admin.list_offsets(topic, LATEST_TIMESTAMP).await.ok()?;
            let others = starts.iter().zip(&ends);
            let others = others.filter(|((partition, _), _)| !begun.contains(&(topic, *partition)));
            lag += others
                .map(|((_, start), (_, end))| end.0 - start.0)
                .sum::<i64>();
        }
        Some(lag)
    }
}
