//! Which queries write and read a topic.

use std::time::Duration;

use anyhow::Result;
use klamm_model::TopicId;
use klamm_sql_planner::{DEFAULT_IDLE_TIMEOUT, Definition};
use klamm_sql_read::{Source, WrittenBy};

use super::Catalog;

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
        let with_earlier =
            |query: &Definition| Vec::from_iter(self.queries_before(query).chain([query.clone()]));
        self.writers_of(source.topic_id)
            .flat_map(with_earlier)
            .collect()
    }

    /// All queries that this query's inputs depend on.
    pub(super) fn queries_before(&self, query: &Definition) -> impl Iterator<Item = Definition> {
        (query.sources.values()).flat_map(|source| self.chain_of(source))
    }

    /// Whether a query of the chain doesn't keep its input's partitions, perhaps because that has got more.
    pub(super) async fn mixes_partitions(&self, source: &Source) -> Result<bool> {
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
