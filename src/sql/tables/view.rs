//! [`RepeatableView`]: lets the queries of a transaction see the same records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use anyhow::{Result, bail, ensure};
use klamm_client::{Isolation, Resource};
use klamm_model::{ErrorCode, TopicId, lock};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use tokio::sync::OnceCell;

use super::{Cluster, Inputs, Slice, Snapshots};

/// A query can't see what its transaction has seen, or would have seen at its first query.
#[derive(Debug, thiserror::Error)]
#[error(
    "{0} has changed since the transaction began, and its earlier rows are gone: run the transaction again"
)]
pub struct Changed(String);

/// The committed offsets of a topic's partitions. `None` for a partition that was unavailable.
type Extents = BTreeMap<i32, Option<Range<i64>>>;

/// Fixes the offsets of all topics at its first query.
///
/// That isn't enough for the latest value of each key, since compaction may remove a value as soon as it has been replaced. So such
/// a table is read as it is at its first use, and can be read again only while it is unchanged. The records of a compacted topic
/// can't be read again at all.
#[derive(Default)]
pub struct RepeatableView {
    topics: OnceCell<BTreeMap<String, (TopicId, Extents)>>,
    tables: Mutex<Snapshots>,
    /// The topics whose records have been read.
    scanned: Mutex<BTreeSet<String>>,
}

impl RepeatableView {
    /// Fixes the offsets, unless an earlier query has.
    pub async fn start(&self, cluster: &Cluster) -> Result<()> {
        self.topics(cluster).await.map(drop)
    }

    /// Whether the offsets are fixed.
    pub fn has_started(&self) -> bool {
        self.topics.initialized()
    }

    async fn topics(&self, cluster: &Cluster) -> Result<&BTreeMap<String, (TopicId, Extents)>> {
        self.topics
            .get_or_try_init(|| extents_of_all(cluster))
            .await
    }

    /// Takes the later records out of a query's inputs. Returns whether there were any.
    pub async fn restrict(&self, cluster: &Cluster, inputs: &mut Inputs) -> Result<bool> {
        let (topics, mut has_later) = (self.topics(cluster).await?, false);
        for source in inputs.sources.values().filter(|source| !source.is_latest) {
            let (name, none) = (&source.topic, Extents::new());
            let (id, extents) = topics
                .get(name)
                .map_or((source.topic_id, &none), |(id, extents)| (*id, extents));
            let restrict = |slice: &Slice| {
                let earlier = extents
                    .get(&slice.partition)
                    .cloned()
                    .unwrap_or(Some(0..0))?;
                let is_whole = earlier.is_empty()
                    || (slice.offsets.start <= earlier.start && earlier.end <= slice.offsets.end);
                is_whole.then_some(Slice {
                    offsets: earlier,
                    ..*slice
                })
            };
            let slices = inputs.snapshots[name]
                .iter()
                .map(restrict)
                .collect::<Option<_>>();
            let slices: Arc<[Slice]> = slices
                .filter(|_| id == source.topic_id)
                .ok_or_else(|| Changed(name.clone()))?;
            if slices != inputs.snapshots[name]
                && cleanup_of(cluster, name).await? != Cleanup::Compaction
            {
                inputs.snapshots.insert(name.clone(), slices);
                has_later = true;
            }
        }
        Ok(has_later)
    }

    /// For a query that is about to run. Fails if it might see other rows than an earlier query.
    pub async fn note_use(&self, cluster: &Cluster, inputs: &Inputs) -> Result<()> {
        let scans = inputs.sources.values().filter(|source| !source.is_latest);
        for topic in BTreeSet::from_iter(scans.map(|source| &source.topic)) {
            if lock(&self.scanned).insert(topic.clone()) {
                continue;
            }
            match cleanup_of(cluster, topic).await? {
                Cleanup::Retention => {}
                Cleanup::Compaction => bail!(
                    "a repeatable read can't read the records of {topic} again, since compaction may have removed some: use latest({topic}), or READ COMMITTED"
                ),
                Cleanup::Unknown => bail!(
                    "to read {topic} again, a repeatable read needs the right DescribeConfigs on it, which shows whether it is compacted"
                ),
            }
        }
        for source in inputs.sources.values().filter(|source| source.is_latest) {
            let (mut tables, current) = (lock(&self.tables), &inputs.snapshots[&source.topic]);
            let first = tables
                .entry(source.topic.clone())
                .or_insert_with(|| current.clone());
            ensure!(first == current, Changed(source.topic.clone()));
        }
        Ok(())
    }
}

/// How a topic loses records.
#[derive(PartialEq)]
enum Cleanup {
    Retention,
    Compaction,
    /// The user may not know.
    Unknown,
}

async fn cleanup_of(cluster: &Cluster, topic: &str) -> Result<Cleanup> {
    let configs = match cluster
        .client
        .admin()
        .describe_configs(&Resource::Topic(topic.into()))
        .await
    {
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            return Ok(Cleanup::Unknown);
        }
        configs => configs?,
    };
    let policy = configs
        .iter()
        .find(|config| config.name == "cleanup.policy");
    Ok(match policy.and_then(|config| config.value.as_deref()) {
        Some(policy) if policy.contains("compact") => Cleanup::Compaction,
        _ => Cleanup::Retention,
    })
}

/// With two requests to each broker.
async fn extents_of_all(cluster: &Cluster) -> Result<BTreeMap<String, (TopicId, Extents)>> {
    let admin = cluster
        .client
        .admin()
        .with_isolation(Isolation::ReadCommitted);
    let topics = admin.newest_topics().await?;
    let partitions = topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|partition| (topic.name.clone(), partition.index))
    });
    let find = |time| {
        admin.find_online_offsets(
            partitions
                .clone()
                .map(|partition| (partition, time))
                .collect(),
        )
    };
    let (ends, starts) = (find(LATEST_TIMESTAMP).await, find(EARLIEST_TIMESTAMP).await);
    let mut all = BTreeMap::from_iter(
        topics
            .iter()
            .map(|topic| (topic.name.to_string(), (topic.id, Extents::new()))),
    );
    for (partition, end) in &ends {
        let start = starts.get(partition).and_then(|start| start.as_ref().ok());
        let extent = start
            .zip(end.as_ref().ok())
            .map(|(start, end)| start.0..end.0);
        all.entry(partition.0.to_string())
            .and_modify(|(_, extents)| _ = extents.insert(partition.1, extent));
    }
    Ok(all)
}
