//! Passes progress from the queries that write a stream to a query that reads it with a grace (ADR 0059).
//!
//! A topic that no query writes is a chain without queries. Its reader learns how far event time had come before a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use anyhow::Result;
use klamm_client::Isolation;
use klamm_model::{Offset, Timestamp};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_sql_planner::Definition;
use klamm_sql_read::Source;
use klamm_streams::Upstream;
use tokio::time::{Instant, sleep};

use super::Catalog;
use super::origins::Origins;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// For a topic that no query writes, whose records advance event time by themselves.
const PLAIN_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// For the tasks of a query that has caught up to announce their time, and to commit what that releases.
const START_TIME: Duration = Duration::from_secs(10);

/// Follows a moment in time through all topics from the chain's first input to one of its results.
pub struct Chain {
    catalog: Catalog,
    source: Source,
    pub upstream: Upstream,
    pace: Pace,
}

/// Which time a chain confirms.
enum Pace {
    WallClock(Tenures),
    /// Event time, for a reader that waits for records. With the time that was last confirmed.
    Records(Origins, Option<Timestamp>),
}

/// The members of each query that has a grace, and since when it has them.
#[derive(Default)]
struct Tenures(BTreeMap<String, (BTreeSet<String>, Instant)>);

impl Tenures {
    /// Returns for how long the group has had these members.
    fn note(&mut self, group: String, members: BTreeSet<String>) -> Duration {
        let current = (members, Instant::now());
        let known = self.0.entry(group).or_insert(current.clone());
        if known.0 != current.0 || current.0.is_empty() {
            *known = current;
        }
        known.1.elapsed()
    }
}

impl Chain {
    /// `origins` are those of a reader that waits for records.
    pub fn new(catalog: Catalog, source: Source, origins: Option<Origins>) -> Chain {
        Chain {
            catalog,
            source,
            upstream: Upstream::default(),
            pace: match origins {
                Some(origins) => Pace::Records(origins, None),
                None => Pace::WallClock(Tenures::default()),
            },
        }
    }

    pub async fn follow(mut self) -> Infallible {
        let mut last_error = None;
        loop {
            let error = self.confirm().await.err().map(|it| format!("{it:#}"));
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                log::warn!(
                    "event time waits, since the progress of {} is unknown: {error}",
                    self.source.topic
                );
            }
            last_error = error;
            sleep(match self.source.written_by {
                Some(_) => CHECK_INTERVAL,
                None => PLAIN_CHECK_INTERVAL,
            })
            .await;
        }
    }

    async fn confirm(&mut self) -> Result<()> {
        let is_ordered = self.refresh().await?;
        let time = match &mut self.pace {
            Pace::WallClock(_) => Some(Timestamp::now()),
            Pace::Records(origins, confirmed) => {
                let chain = self.catalog.chain_of(&self.source);
                let time = origins.time(&self.catalog, chain, is_ordered).await?;
                time.filter(|_| time != *confirmed)
            }
        };
        if let Some(time) = time
            && self.await_results(&self.source.clone()).await?
        {
            let ends = self.ends(&self.source.topic).await?;
            self.upstream
                .confirm(time, ends.into_iter().map(|(_, end)| end).collect());
            if let Pace::Records(_, confirmed) = &mut self.pace {
                *confirmed = Some(time);
            }
        }
        Ok(())
    }

    /// Returns whether the source keeps the order of its input's partitions.
    async fn refresh(&mut self) -> Result<bool> {
        self.catalog.definitions.refresh().await?;
        let is_ordered = self
            .source
            .written_by
            .is_none_or(|writer| writer.is_ordered)
            && !self.catalog.mixes_partitions(&self.source).await?;
        self.upstream.set_ordered(is_ordered);
        Ok(is_ordered)
    }

    /// Waits until the topic has the results of all that its chain's first inputs have now. Returns `false` if a query may still
    /// hold back rows that are due.
    async fn await_results(&mut self, topic: &Source) -> Result<bool> {
        for writer in Vec::from_iter(self.catalog.writers_of(topic.topic_id).cloned()) {
            // The writer's own chain does the same, and may first have to finish an earlier round.
            let has_own_chain =
                matches!(self.pace, Pace::Records(..)) && writer.waits_for_records();
            for input in writer.sources.values() {
                for _ in 0..=usize::from(has_own_chain) {
                    if !Box::pin(self.await_results(input)).await? {
                        return Ok(false);
                    }
                }
                self.await_reading(&writer, &input.topic).await?;
            }
            self.await_operators(&writer).await?;
            if writer.options.grace.is_some() && !self.await_release(&writer).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// A query with a grace holds rows back, in an operator without new rows until its idle timeout. A restart resets that timer.
    async fn await_release(&mut self, query: &Definition) -> Result<bool> {
        let members = self.members_of(query).await?;
        match &mut self.pace {
            Pace::WallClock(tenures) => {
                let tenure = tenures.note(query.application(&self.catalog.prefix), members);
                let writer = self.source.written_by;
                Ok(writer.is_some_and(|writer| tenure > writer.delay + START_TIME))
            }
            Pace::Records(..) if members.is_empty() => Ok(false),
            Pace::Records(..) => {
                sleep(query.idle_timeout() + START_TIME).await;
                self.await_operators(query).await?;
                Ok(self.members_of(query).await? == members)
            }
        }
    }

    async fn members_of(&self, query: &Definition) -> Result<BTreeSet<String>> {
        let group = query.application(&self.catalog.prefix);
        let admin = self.catalog.cluster.client.admin();
        let members =
            (admin.group_members(&group).await?.into_iter()).flat_map(|group| group.members);
        Ok(members.map(|member| member.member_id.to_string()).collect())
    }

    /// Waits until the query has committed the results of all that its internal topics have now.
    async fn await_operators(&mut self, query: &Definition) -> Result<()> {
        for topic in self.repartition_topics(query).await? {
            self.await_reading(query, &topic).await?;
        }
        Ok(())
    }

    /// Waits until the query has committed the results of all that the topic has now.
    async fn await_reading(&mut self, query: &Definition, topic: &str) -> Result<()> {
        let (ends, group) = (
            self.ends(topic).await?,
            query.application(&self.catalog.prefix),
        );
        while !self.catalog.has_dropped(query) {
            let committed = self
                .catalog
                .cluster
                .client
                .admin()
                .group_offsets_so_far(&group)
                .await?;
            if ends
                .iter()
                .all(|(partition, end)| committed.get(&(topic.into(), *partition)) >= Some(end))
            {
                break;
            }
            sleep(CHECK_INTERVAL).await;
            self.refresh().await?;
        }
        Ok(())
    }

    /// In the order of their operators' numbers.
    async fn repartition_topics(&self, query: &Definition) -> Result<Vec<String>> {
        let prefix = format!("{}-", query.application(&self.catalog.prefix));
        let topics = self.catalog.cluster.client.admin().newest_topics().await?;
        let mut numbered = Vec::from_iter(topics.iter().filter_map(|topic| {
            let operator = topic
                .name
                .strip_prefix(&prefix)?
                .strip_suffix("-repartition")?;
            Some((
                operator
                    .trim_start_matches(char::is_alphabetic)
                    .parse::<u32>()
                    .ok()?,
                topic.name.to_string(),
            ))
        }));
        numbered.sort();
        Ok(numbered.into_iter().map(|(_, name)| name).collect())
    }

    /// Including open transactions, behind which there may be committed records.
    async fn ends(&self, topic: &str) -> Result<Vec<(i32, Offset)>> {
        let admin = self
            .catalog
            .cluster
            .client
            .admin()
            .with_isolation(Isolation::ReadUncommitted);
        let mut ends = admin.list_offsets(topic, LATEST_TIMESTAMP).await?;
        ends.sort();
        Ok(ends)
    }
}
