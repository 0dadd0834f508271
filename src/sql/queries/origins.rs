//! [`Origins`]: the topics from which a chained query's event time comes, and how far that time has come in them (ADR 0059).

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use klamm_client::replay::Until;
use klamm_model::Timestamp;
use klamm_sql_planner::{Clock, Definition};
use klamm_sql_tables::{Cluster, Reader, snapshot};
use klamm_sql_topology::Scan;
use klamm_streams::Config;

use super::Catalog;

/// How many of a partition's last offsets are read. Markers and malformed records have no time.
const SAMPLED_OFFSETS: i64 = 32;

impl Catalog {
    /// Traces a query's clocks through the queries that write their topics, as far back as this catalog knows any. Fails if an
    /// event time can't be traced.
    pub(super) async fn trace(&self, mut clocks: Vec<Clock>) -> Result<Vec<Clock>> {
        let mut origins = Vec::new();
        while let Some(clock) = clocks.pop() {
            match self.trace_once(&clock).await {
                Ok(earlier) if earlier.is_empty() => origins.push(clock),
                Ok(earlier) => clocks.extend(earlier),
                Err(_) if !self.mixes_partitions(&clock.source).await? => origins.push(clock),
                Err(reason) => bail!(
                    "nothing tells how far event time has come in {}, since {reason}. Set \
                     idle_timeout to let the wall clock decide",
                    clock.source.topic
                ),
            }
        }
        Ok(origins)
    }

    async fn trace_once(&self, clock: &Clock) -> Result<Vec<Clock>> {
        let mut earlier = Vec::new();
        // A result's `_timestamp` is the time of writing.
        if clock.is_record_timestamp() {
            return Ok(earlier);
        }
        for writer in self.writers_of(clock.source.topic_id) {
            let name = &writer.name;
            ensure!(
                writer.waits_for_records() || !writer.follows_chain(),
                "the query {name} follows the wall clock"
            );
            let traced = writer.plan().await?.trace(clock, &writer.sources);
            let traced = traced.with_context(|| {
                format!("the query {name} doesn't take that time from a single record of a stream")
            })?;
            earlier.extend(traced.into_iter().map(|mut clock| {
                // An operator that gets no rows can be this far behind its inputs.
                if writer.options.grace.is_some() {
                    clock.lag += writer.idle_timeout();
                }
                clock
            }));
        }
        Ok(earlier)
    }
}

/// The origins of the event time in one input of a query.
pub struct Origins {
    /// The query's clocks for that input.
    clocks: Vec<Clock>,
    /// The queries through which those were traced, and whether they kept the partitions.
    traced_through: Option<(Vec<Definition>, bool)>,
    origins: Vec<Origin>,
}

struct Origin {
    scan: Scan,
    lag_ms: i64,
    /// The offset up to which each partition was sampled, and its latest time so far.
    partitions: BTreeMap<i32, (i64, Option<Timestamp>)>,
}

impl Origins {
    pub fn new(clocks: Vec<Clock>) -> Origins {
        Origins {
            clocks,
            traced_through: None,
            origins: Vec::new(),
        }
    }

    /// Once the chain's queries have processed what the origins have now, no further row is older. `None` while a partition of an
    /// origin has no record with a time.
    pub async fn time(
        &mut self,
        catalog: &Catalog,
        chain: Vec<Definition>,
        is_ordered: bool,
    ) -> Result<Option<Timestamp>> {
        let current = Some((chain, is_ordered));
        if current != self.traced_through {
            let clocks = catalog.trace(self.clocks.clone()).await?;
            self.origins = clocks.iter().map(Origin::new).collect::<Result<_>>()?;
            self.traced_through = current;
        }
        let mut times = Vec::new();
        for origin in &mut self.origins {
            times.push(origin.time(&catalog.cluster).await?);
        }
        Ok(times.into_iter().min().flatten())
    }
}

impl Origin {
    fn new(clock: &Clock) -> Result<Origin> {
        Ok(Origin {
            scan: clock.scan()?,
            lag_ms: clock.lag.as_millis() as i64,
            partitions: BTreeMap::new(),
        })
    }

    /// That of the slowest partition, minus the lag.
    async fn time(&mut self, cluster: &Cluster) -> Result<Option<Timestamp>> {
        let name = &self.scan.source.topic;
        let topic = cluster.topic(name).await?;
        let topic = topic.with_context(|| format!("the topic {name} has been deleted"))?;
        let mut reader = Reader::new(&cluster.client, name);
        for mut slice in snapshot(&cluster.client, &topic).await? {
            let (sampled, latest) = self.partitions.entry(slice.partition).or_default();
            slice.offsets.start = (slice.offsets.end - SAMPLED_OFFSETS)
                .max(slice.offsets.start)
                .max(*sampled);
            reader.start(slice.clone(), Until::Offset).await?;
            while let Some(chunk) = reader.next().await? {
                let times =
                    (self.scan).times(chunk.records(), slice.partition, &cluster.schemas)?;
                let limit = Timestamp::now().0 + Config::FUTURE_TOLERANCE.as_millis() as i64;
                let trusted = times.into_iter().filter(|time| time.0 <= limit);
                *latest = trusted.chain(*latest).max();
            }
            *sampled = slice.offsets.end;
        }
        let slowest = self.partitions.values().map(|(_, latest)| *latest).min();
        Ok((slowest.flatten()).map(|time| Timestamp(time.0 - self.lag_ms)))
    }
}
