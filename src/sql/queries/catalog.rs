//! [`Catalog`]: the definitions of one user's queries, and what workers report about them.

use anyhow::{Context, Result, anyhow, ensure};
use klamm_client::{ProducerConfig, ProducerRecord};
use klamm_model::{ErrorCode, Offset, Operation, Resource};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_sql_language::resolve;
use klamm_sql_planner::Definition;
use klamm_sql_tables::Cluster;

use super::journal::Journal;
use super::status::Report;

/// It leaves room for the names of a query and an operator in that of a topic.
const PREFIX_BYTES_MAX: usize = 170;

/// The definitions of one user's queries, and what workers report about them.
pub struct Catalog {
    pub(super) cluster: Cluster,
    pub(super) prefix: String,
    /// By their names.
    pub(super) definitions: Journal<Definition>,
    /// By `APPLICATION/RUN`.
    pub(super) reports: Journal<Report>,
}

impl Catalog {
    /// Reads the definitions of the user who is logged in.
    pub async fn open(cluster: &Cluster) -> Result<Catalog> {
        let mut catalog = Catalog::new(cluster, &prefix_of_user(cluster).await?);
        catalog.definitions.refresh().await?;
        Ok(catalog)
    }

    pub(super) fn new(cluster: &Cluster, prefix: &str) -> Catalog {
        Catalog {
            cluster: cluster.clone(),
            prefix: prefix.into(),
            definitions: Journal::new(cluster, format!("{prefix}queries")),
            reports: Journal::new(cluster, format!("{prefix}reports")),
        }
    }

    /// Whether a query has this name. Case matters only if the name would be ambiguous.
    pub fn has(&self, name: &str) -> bool {
        self.resolve(name).is_some()
    }

    /// Fails if there is no such query, or this release can't read its definition.
    pub fn get(&self, name: &str) -> Result<&Definition> {
        let name = self
            .resolve(name)
            .with_context(|| format!("there is no query {name}; SHOW QUERIES lists yours"))?;
        self.definitions.entries[name]
            .as_ref()
            .map_err(|reason| anyhow!("query {name}: {reason}"))
    }

    pub(super) fn has_dropped(&self, query: &Definition) -> bool {
        let current = self.definitions.entries.get(&query.name);
        // A topic that seems to be missing proves nothing.
        self.definitions.exists()
            && current.is_none_or(|it| it.as_ref().is_ok_and(|it| it.topic_id != query.topic_id))
    }

    /// Whether anything was ever written to this result.
    pub(super) async fn has_results(&self, topic: &str) -> Result<bool> {
        let admin = self.cluster.client.admin();
        let ends = admin.list_offsets(topic, LATEST_TIMESTAMP).await?;
        Ok(ends.iter().any(|(_, end)| *end > Offset::ZERO))
    }

    fn resolve(&self, name: &str) -> Option<&str> {
        resolve(name, self.definitions.entries.keys().map(String::as_str))
    }

    /// Changes a definition without overwriting anybody else's change, and returns it.
    pub(super) async fn update(
        &mut self,
        name: &str,
        change: impl Fn(&mut Definition) -> Result<()>,
    ) -> Result<Definition> {
        loop {
            self.definitions.refresh().await?;
            let mut query = self.get(name)?.clone();
            change(&mut query)?;
            if self.definitions.try_set(&query.name, Some(&query)).await? {
                return Ok(query);
            }
        }
    }

    /// Deletes a query's internal topics, its group and its reports.
    pub(super) async fn delete_state(&mut self, query: &Definition) -> Result<()> {
        let (client, application) = (&self.cluster.client, query.application(&self.prefix));
        let (admin, producer) = (client.admin(), client.producer(ProducerConfig::default()));
        let mut outcomes = vec![admin.delete_group(&application).await];
        for topic in admin
            .newest_topics()
            .await?
            .iter()
            .filter(|it| it.name.starts_with(&application))
        {
            outcomes.push(admin.delete_topic(&topic.name).await);
        }
        self.reports.refresh().await?;
        for key in self
            .reports
            .entries
            .keys()
            .filter(|it| it.starts_with(&application))
        {
            producer
                .send(ProducerRecord::to(&self.reports.topic).key(key.as_bytes()))
                .await?
                .await?;
        }
        // A group that still has members expires later.
        let harmless = [
            ErrorCode::UnknownTopicOrPartition,
            ErrorCode::GroupIdNotFound,
            ErrorCode::NonEmptyGroup,
        ]
        .map(Some);
        let mut errors = outcomes.into_iter().filter_map(Result::err);
        errors
            .find(|it| !harmless.contains(&it.code()))
            .map_or(Ok(()), |it| Err(it.into()))
    }
}

/// Fails if the user may not have queries.
pub async fn prefix_of_user(cluster: &Cluster) -> Result<String> {
    let user = cluster
        .client
        .admin()
        .explain_access(None, None, Operation::Describe, Resource::CLUSTER)
        .await?
        .principal;
    let prefix = user.sql_prefix();
    ensure!(
        prefix.len() <= PREFIX_BYTES_MAX,
        "the name of {user} is too long for the topics of continuous queries"
    );
    let denial = cluster
        .find_denial(Operation::Read, &format!("{prefix}queries"))
        .await?;
    ensure!(
        denial.is_none(),
        "{user} isn't authorized to use continuous queries, which `klamm user create --sql` allows"
    );
    Ok(prefix)
}
