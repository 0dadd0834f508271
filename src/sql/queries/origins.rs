//! [`Origins`]: the topics from which a query's event time comes, and how far that time has come in them (ADR 0059).

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use klamm_client::replay::Until;
use klamm_model::Timestamp;
use klamm_sql_planner::{Clock, Definition};
use klamm_sql_tables::{Cluster, Reader, Slice, snapshot};
use klamm_sql_topology::Scan;
use klamm_streams::Config;

use super::Catalog;

/// How many of a partition's last offsets are read first. If none has a time, the search goes further back.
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
                writer.options.grace.is_none() || writer.waits_for_records(),
                "the query {name} follows the wall clock"
            );
            let traced = writer.plan().await?.trace(clock, &writer.sources);
            let traced = traced.with_context(|| {
                format!(
                    "the query {name} doesn't take that time from a single record of a stream, or \
                     holds its rows back by another time"
                )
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

/// A topic whose records have an event time.
pub struct Origin {
    scan: Scan,
    lag_ms: i64,
    partitions: BTreeMap<i32, Sample>,
}

/// What is known about a partition.
#[derive(Default)]
struct Sample {
    /// Later offsets haven't been looked at.
    end: i64,
    /// The latest time so far, and an offset at or before its record.
    latest: Option<(Timestamp, i64)>,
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
            let latest = origin.latest_times(&catalog.cluster, i64::MAX).await?;
            let slowest = latest.into_values().min().flatten();
            times.push(slowest.map(|time| Timestamp(time.0 - origin.lag_ms)));
        }
        Ok(times.into_iter().min().flatten())
    }
}

impl Origin {
    pub fn new(clock: &Clock) -> Result<Origin> {
        Ok(Origin {
            scan: clock.scan()?,
            lag_ms: clock.lag.as_millis() as i64,
            partitions: BTreeMap::new(),
        })
    }

    /// The time of each partition that the query reads, if a record within its last `offsets_max` offsets has one.
    pub async fn latest_times(
        &mut self,
        cluster: &Cluster,
        offsets_max: i64,
    ) -> Result<BTreeMap<i32, Option<Timestamp>>> {
        let (scan, name) = (&self.scan, &self.scan.source.topic);
        let topic = cluster.topic(name).await?;
        let topic = topic.with_context(|| format!("the topic {name} has been deleted"))?;
        let (mut reader, mut times) = (Reader::new(&cluster.client, name), BTreeMap::new());
        for Slice { partition, offsets } in snapshot(&cluster.client, &topic).await? {
            if !scan.bounds.partitions.contains(&partition.into()) {
                continue;
            }
            let sample = self.partitions.entry(partition).or_default();
            // A query that starts now would no longer find that record either.
            if sample
                .latest
                .is_some_and(|(_, offset)| offset < offsets.start)
            {
                *sample = Sample::default();
            }
            let first = (offsets.start.max(sample.end)).max(offsets.end - offsets_max);
            let (mut end, mut count, mut found) = (offsets.end, SAMPLED_OFFSETS, None);
            while found.is_none() && end > first {
                let start = first.max(end - count);
                let slice = Slice {
                    partition,
                    offsets: start..end,
                };
                found = latest_time(scan, &mut reader, slice, cluster)
                    .await?
                    .map(|time| (time, start));
                (end, count) = (start, 2 * count);
            }
            (sample.end, sample.latest) = (offsets.end, sample.latest.max(found));
            times.insert(partition, sample.latest.map(|(time, _)| time));
        }
        Ok(times)
    }
}

/// Like the query, it ignores times that are ahead of the wall clock.
async fn latest_time(
    scan: &Scan,
    reader: &mut Reader,
    slice: Slice,
    cluster: &Cluster,
) -> Result<Option<Timestamp>> {
    let limit = Timestamp::now().0 + Config::FUTURE_TOLERANCE.as_millis() as i64;
    let mut latest = None;
    reader.start(slice, Until::Offset).await?;
    while let Some(chunk) = reader.next().await? {
        let times = scan.times(chunk.records(), chunk.slice.partition, &cluster.schemas)?;
        latest = times
            .into_iter()
            .filter(|time| time.0 <= limit)
            .chain(latest)
            .max();
    }
    Ok(latest)
}
