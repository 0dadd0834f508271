//! [`TopicTable`]: decides which offsets a query reads, and shares them out.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use anyhow::Result;
use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::streaming::StreamingTableExec;
use indicatif::ProgressBar;
use klamm_command::ends::{Offsets, offsets_at};
use klamm_model::{Timestamp, lock};
use klamm_sql_read::{Bounds, Decoder, Metadata, Source};

use super::cache::CachedTable;
use super::indexed::Condition;
use super::scan::{Scan, to_datafusion};
use super::{Cluster, Slice, Snapshots};

/// A scan of fewer offsets has a single reader, so its rows come in order.
const OFFSETS_PER_READER_MIN: i64 = 100_000;

/// What the scans of one statement share.
pub struct Scans {
    /// The connections of the statement's user.
    pub cluster: Cluster,
    /// The offsets up to which the scans read.
    pub snapshots: Snapshots,
    /// The tables that are read from memory, by their topics.
    pub cached: BTreeMap<String, CachedTable>,
    /// Counts offsets.
    pub progress: ProgressBar,
    /// `None` if a malformed record ends the query.
    pub skipped: Option<Arc<AtomicU64>>,
    /// What they will read, for `EXPLAIN`.
    pub planned: Mutex<Vec<String>>,
}

/// A topic as one of DataFusion's tables.
pub struct TopicTable {
    /// The topic and its columns.
    pub source: Source,
    /// `None` in a continuous query, which only plans with it.
    pub scans: Option<Arc<Scans>>,
}

impl TopicTable {
    fn cached(&self) -> Option<&CachedTable> {
        let is_enough = self.source.is_latest
            && self.source.formats == Default::default()
            && !self.source.metadata.contains(&Metadata::Headers);
        self.scans
            .as_ref()?
            .cached
            .get(&self.source.topic)
            .filter(|_| is_enough)
    }
}

#[async_trait]
impl TableProvider for TopicTable {
    fn schema(&self) -> SchemaRef {
        self.source.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> PlanResult<Vec<TableProviderFilterPushDown>> {
        // A record that a condition excludes still replaces its key's earlier value.
        let support = match self.source.is_latest && self.cached().is_none() {
            true => TableProviderFilterPushDown::Unsupported,
            false => TableProviderFilterPushDown::Inexact,
        };
        Ok(vec![support; filters.len()])
    }

    async fn scan(
        &self,
        session: &dyn Session,
        columns: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let scans = self
            .scans
            .clone()
            .expect("a continuous query isn't executed by DataFusion");
        let topic = &self.source.topic;
        let bounds = Bounds::of(if self.source.is_latest { &[] } else { filters });
        let cached = self.cached().map(|table| {
            let conditions = filters
                .iter()
                .filter_map(|it| Condition::of(it, &self.source));
            (table.clone(), Vec::from_iter(conditions))
        });
        let slices = match &cached {
            Some((_, conditions)) => {
                let indexes =
                    String::from_iter(conditions.iter().map(|it| format!(", by {}", it.name)));
                lock(&scans.planned).push(format!("{topic}: from memory{indexes}"));
                scans.snapshots[topic].to_vec()
            }
            None => scans.seek(topic, &bounds).await.map_err(to_datafusion)?,
        };
        let decoder = Arc::new(Decoder::new(
            &self.source,
            columns,
            scans.cluster.schemas.clone(),
        ));
        let schema = decoder.source.schema();
        let readers = match self.source.is_latest || limit.is_some() {
            true => 1,
            false => session.config().target_partitions(),
        };
        let parts = share_out(slices, readers as i64).into_iter().map(|slices| {
            let (scans, decoder, schema, bounds) = (
                scans.clone(),
                decoder.clone(),
                schema.clone(),
                bounds.clone(),
            );
            Arc::new(Scan {
                scans,
                decoder,
                schema,
                bounds,
                slices,
                cached: cached.clone(),
                batch_rows: session.config().batch_size(),
            }) as _
        });
        // The decoder keeps the table's order of columns.
        let rank = |columns: &[usize], column| columns.iter().filter(|it| **it < column).count();
        let order = columns.map(|all| Vec::from_iter(all.iter().map(|it| rank(all, *it))));
        Ok(Arc::new(StreamingTableExec::try_new(
            schema.clone(),
            parts.collect(),
            order.as_deref(),
            [],
            false,
            limit,
        )?))
    }
}

impl Scans {
    async fn seek(&self, topic: &str, bounds: &Bounds) -> Result<Vec<Slice>> {
        let mut slices = self.snapshots[topic].to_vec();
        slices.retain(|it| bounds.partitions.contains(&it.partition.into()));
        let partitions = Vec::from_iter(slices.iter().map(|it| it.partition));
        let firsts = match bounds.times.start().saturating_add(999) / 1000 {
            ..=0 => Offsets::new(),
            millis => {
                offsets_at(
                    &self.cluster.client.admin(),
                    topic,
                    &partitions,
                    Timestamp(millis),
                )
                .await?
            }
        };
        for Slice { partition, offsets } in &mut slices {
            let first = firsts.get(partition).map_or(0, |it| it.0);
            let first = if first < 0 { offsets.end } else { first };
            *offsets = offsets.start.max(first).max(*bounds.offsets.start())
                ..offsets.end.min(bounds.offsets.end().saturating_add(1));
        }
        slices.retain(|it| !it.offsets.is_empty());
        let mut planned = lock(&self.planned);
        for slice @ Slice { partition, offsets } in &slices {
            planned.push(format!(
                "{topic}-{partition}: offsets {} to {}",
                offsets.start,
                offsets.end - 1
            ));
            self.progress.inc_length(slice.len() as u64);
        }
        Ok(slices)
    }
}

/// Gives each reader about the same number of offsets.
fn share_out(slices: Vec<Slice>, readers: i64) -> Vec<Vec<Slice>> {
    let share =
        (slices.iter().map(Slice::len).sum::<i64>() / readers + 1).max(OFFSETS_PER_READER_MIN);
    let (mut shares, mut current, mut room) = (Vec::new(), Vec::new(), share);
    for mut rest in slices {
        while rest.len() > room {
            let start = rest.offsets.start;
            rest.offsets.start += room;
            current.push(Slice {
                offsets: start..rest.offsets.start,
                ..rest
            });
            shares.push(std::mem::take(&mut current));
            room = share;
        }
        room -= rest.len();
        current.push(rest);
    }
    shares.push(current);
    shares
}

impl Debug for TopicTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(f)
    }
}
