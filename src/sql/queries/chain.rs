//! Passes progress from the queries that write a stream to one that reads it with a grace (ADR 0059).

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use anyhow::Result;
use klamm_client::Isolation;
use klamm_model::{Offset, Timestamp, TopicId};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_sql_planner::{DEFAULT_IDLE_TIMEOUT, Definition};
use klamm_sql_read::{Source, WrittenBy};
use klamm_streams::Upstream;
use tokio::time::{Instant, sleep};

use super::Catalog;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// For the tasks of a query that has caught up to announce their time, and to commit what that releases.
const START_TIME: Duration = Duration::from_secs(10);

/// Follows a moment in time through all topics from the chain's first input to one of its results.
pub struct Chain {
    catalog: Catalog,
    source: Source,
    pub upstream: Upstream,
    /// The members of each query with a grace, and since when it has them.
    members: BTreeMap<String, (BTreeSet<String>, Instant)>,
    /// Only for a reader that waits for records: the partitions of the chain's first inputs.
    arrivals: Option<BTreeMap<(String, i32), Arrival>>,
}

/// A partition's end, and when it was last seen to move.
type Arrival = (Offset, Option<Timestamp>);

impl Catalog {
    /// What a new query has to know about those that write its input, if they are in this catalog.
    pub(super) async fn describe_writers(&self, source: &Source) -> Result<Option<WrittenBy>> {
        let mut longest = None;
        for writer in self.writers_of(source.topic_id) {
            let idle_timeout = writer.options.idle_timeout.unwrap_or(DEFAULT_IDLE_TIMEOUT);
            let own = writer
                .plan()
                .await?
                .delay
                .map_or(Duration::ZERO, |it| it + idle_timeout);
            longest = longest.max(Some(writer.input_delay() + own));
        }
        let Some(delay) = longest else {
            return Ok(source.written_by);
        };
        let inputs = self
            .writers_of(source.topic_id)
            .flat_map(|it| it.sources.values());
        let has_ordered_inputs = inputs
            .filter_map(|it| it.written_by)
            .all(|it| it.is_ordered);
        Ok(Some(WrittenBy {
            delay,
            is_ordered: has_ordered_inputs && !self.mixes_partitions(source).await?,
        }))
    }

    /// The query that has created the topic, and those that insert into it.
    pub(super) fn writers_of(&self, topic: TopicId) -> impl Iterator<Item = &Definition> {
        self.definitions
            .entries
            .values()
            .flatten()
            .filter(move |it| it.topic_id == topic)
    }

    pub(super) fn readers_of<'a>(
        &'a self,
        writer: &'a Definition,
    ) -> impl Iterator<Item = &'a Definition> {
        let all = self.definitions.entries.values().flatten();
        all.filter(|it| it.sources.values().any(|it| it.topic_id == writer.topic_id))
    }

    /// All queries that the source depends on. Each comes after those whose results it reads.
    pub(super) fn chain_of(&self, source: &Source) -> Vec<Definition> {
        let with_earlier = |query: &Definition| {
            let earlier = query.sources.values().flat_map(|it| self.chain_of(it));
            Vec::from_iter(earlier.chain([query.clone()]))
        };
        self.writers_of(source.topic_id)
            .flat_map(with_earlier)
            .collect()
    }

    /// The topics that the source is made from, and that no query in this catalog writes.
    pub(super) fn first_inputs(&self, source: &Source) -> BTreeSet<String> {
        let chain = self.chain_of(source);
        let inputs = chain
            .iter()
            .flat_map(|query| query.sources.values())
            .chain([source]);
        let first = inputs.filter(|input| self.writers_of(input.topic_id).next().is_none());
        first.map(|input| input.topic.clone()).collect()
    }

    /// Whether a query of the chain doesn't keep its input's partitions, perhaps because that has got more.
    async fn mixes_partitions(&self, source: &Source) -> Result<bool> {
        for writer in self.chain_of(source) {
            for input in writer.sources.values() {
                let partitions = self
                    .cluster
                    .topic(&input.topic)
                    .await?
                    .map(|it| it.partitions.len() as i32);
                if writer.kept_partitions.is_none() || partitions > writer.kept_partitions {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

impl Chain {
    pub fn new(catalog: Catalog, source: Source, reader: &Definition) -> Chain {
        Chain {
            catalog,
            source,
            upstream: Upstream::default(),
            members: BTreeMap::new(),
            arrivals: reader.waits_for_records().then(BTreeMap::new),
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
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn confirm(&mut self) -> Result<()> {
        self.refresh().await?;
        let Some(now) = self.time_of_inputs().await? else {
            return Ok(());
        };
        for writer in self.catalog.chain_of(&self.source) {
            for input in writer.sources.values() {
                self.await_reading(&writer, &input.topic).await?;
            }
            for topic in self.repartition_topics(&writer).await? {
                self.await_reading(&writer, &topic).await?;
            }
            if writer.options.grace.is_some() && !self.has_run_long_enough(&writer).await? {
                return Ok(());
            }
        }
        let ends = self.ends(&self.source.topic).await?;
        self.upstream
            .confirm(now, ends.into_iter().map(|(_, end)| end).collect());
        Ok(())
    }

    /// The wall clock's time. For a reader that waits for records, it stands still while a partition of a first input does.
    async fn time_of_inputs(&mut self) -> Result<Option<Timestamp>> {
        let (now, mut ends) = (Timestamp::now(), Vec::new());
        for topic in self
            .catalog
            .first_inputs(&self.source)
            .into_iter()
            .filter(|_| self.arrivals.is_some())
        {
            ends.extend(
                self.ends(&topic)
                    .await?
                    .into_iter()
                    .map(|(partition, end)| ((topic.clone(), partition), end)),
            );
        }
        let Some(arrivals) = &mut self.arrivals else {
            return Ok(Some(now));
        };
        let arrival = |(partition, end)| {
            let known = arrivals.entry(partition).or_insert((end, None));
            if known.0 != end {
                *known = (end, Some(now));
            }
            known.1
        };
        Ok(ends.into_iter().map(arrival).min().flatten())
    }

    async fn refresh(&mut self) -> Result<()> {
        self.catalog.definitions.refresh().await?;
        let is_ordered = self.source.written_by.is_some_and(|it| it.is_ordered);
        self.upstream
            .set_ordered(is_ordered && !self.catalog.mixes_partitions(&self.source).await?);
        Ok(())
    }

    /// A query with a grace holds rows back, and a restart resets its idle timer.
    async fn has_run_long_enough(&mut self, query: &Definition) -> Result<bool> {
        let (admin, group) = (
            self.catalog.cluster.client.admin(),
            query.application(&self.catalog.prefix),
        );
        let members = admin
            .group_members(&group)
            .await?
            .into_iter()
            .flat_map(|it| it.members);
        let current = (
            members
                .map(|it| it.member_id.to_string())
                .collect::<BTreeSet<_>>(),
            Instant::now(),
        );
        let known = self.members.entry(group).or_insert(current.clone());
        if known.0 != current.0 || current.0.is_empty() {
            *known = current;
        }
        Ok(self
            .source
            .written_by
            .is_some_and(|it| known.1.elapsed() > it.delay + START_TIME))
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
