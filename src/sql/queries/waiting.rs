//! Tells a user what holds a query's windows open.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use klamm_inspect::queries::State;
use klamm_model::Timestamp;
use klamm_sql_planner::{Clock, DEFAULT_IDLE_TIMEOUT, Definition};

use super::Catalog;
use super::origins::Origin;

/// A statement doesn't read more of a partition to find a record with a time.
const SEARCHED_OFFSETS_MAX: i64 = 10_000;

impl Catalog {
    /// The column `waits_for`: the first reason that applies.
    pub(super) async fn waits_for(&self, query: &Definition) -> Option<String> {
        query.options.grace?;
        let mut chain = self.queries_before(query);
        if let Some(stopped) = chain.find(|writer| writer.state != State::Active) {
            return Some(format!("the query {}", stopped.name));
        }
        let reason = self.awaited_partitions(query).await;
        reason.unwrap_or_else(|error| Some(error.to_string()))
    }

    /// A hint for a new query if only some partitions of an origin have records.
    pub async fn warn_of_empty_partitions(&mut self, name: &str) -> Option<String> {
        self.definitions.refresh().await.ok()?;
        for clock in self.origins_of(self.get(name).ok()?).await.ok()? {
            if let Ok(Partitions::Some(_)) = self.without_time(&clock).await {
                return Some(format!(
                    "{} has empty partitions, so windows stay open until each partition has a \
                     record. To close them anyway: ALTER QUERY {name} SET (idle_timeout = '10 \
                     seconds')",
                    clock.source.topic
                ));
            }
        }
        None
    }

    async fn origins_of(&self, query: &Definition) -> Result<Vec<Clock>> {
        match query.waits_for_records() {
            true => self.trace(query.plan().await?.clocks).await,
            false => Ok(Vec::new()),
        }
    }

    async fn awaited_partitions(&self, query: &Definition) -> Result<Option<String>> {
        let (mut timeless, mut idle) = (BTreeSet::new(), BTreeSet::new());
        for clock in self.origins_of(query).await? {
            let topic = &clock.source.topic;
            timeless.extend(self.without_time(&clock).await?.names(topic));
            idle.extend(self.without_recent_records(topic).await?.names(topic));
        }
        let list = |names: BTreeSet<String>| Vec::from_iter(names).join(", ");
        Ok(match timeless.is_empty() {
            true => (!idle.is_empty()).then(|| list(idle)),
            false => Some(format!("a first time in {}", list(timeless))),
        })
    }

    async fn without_time(&self, clock: &Clock) -> Result<Partitions> {
        let mut origin = Origin::new(clock)?;
        let times = origin
            .latest_times(&self.cluster, SEARCHED_OFFSETS_MAX)
            .await?;
        Ok(Partitions::among(times, Option::is_none))
    }

    async fn without_recent_records(&self, topic: &str) -> Result<Partitions> {
        let recently = Timestamp(Timestamp::now().0 - DEFAULT_IDLE_TIMEOUT.as_millis() as i64);
        let firsts = self
            .cluster
            .client
            .admin()
            .list_offsets(topic, recently)
            .await?;
        Ok(Partitions::among(BTreeMap::from_iter(firsts), |first| {
            first.0 < 0
        }))
    }
}

/// A selection of a topic's partitions.
enum Partitions {
    None,
    Some(Vec<i32>),
    All,
}

impl Partitions {
    fn among<T>(all: BTreeMap<i32, T>, is_selected: impl Fn(&T) -> bool) -> Partitions {
        let selected = Vec::from_iter(all.keys().copied().filter(|index| is_selected(&all[index])));
        match selected.len() {
            0 => Partitions::None,
            count if count == all.len() => Partitions::All,
            _ => Partitions::Some(selected),
        }
    }

    /// The topic stands for all its partitions.
    fn names(self, topic: &str) -> Vec<String> {
        match self {
            Partitions::None => Vec::new(),
            Partitions::Some(indexes) => indexes
                .iter()
                .map(|index| format!("{topic}-{index}"))
                .collect(),
            Partitions::All => vec![topic.into()],
        }
    }
}
