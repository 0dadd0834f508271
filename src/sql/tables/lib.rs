//! Topics as DataFusion's tables.

mod cache;
mod indexed;
mod reader;
mod scan;
mod snapshot;
mod table;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, bail};
use klamm_client::replay::Until;
use klamm_client::{Client, TopicMetadata};
use klamm_model::{ErrorCode, Operation, Resource, SQL_PREFIX};
use klamm_sql_language::{Select, Sources, Table, resolve};
use klamm_sql_read::{Sample, Schemas, Source};

pub use cache::{CachedTable, TableCache};
pub use reader::{Chunk, Reader, Slice};
pub use snapshot::snapshot;
pub use table::{Scans, TopicTable};
pub use view::{Changed, RepeatableView};

use cache::Current;

/// With more partitions, each gives a smaller sample.
const FULLY_SAMPLED_PARTITIONS: i64 = 16;

/// A query names a topic that doesn't exist, or that its user can't see.
#[derive(Debug, thiserror::Error)]
#[error("there is no topic {0}; SHOW TABLES lists them")]
pub struct UnknownTopic(String);

/// The user lacks a right on a topic.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Denied(String);

/// The connections of one user.
#[derive(Clone)]
pub struct Cluster {
    /// The connection to the brokers.
    pub client: Client,
    /// The connection to the schema registry.
    pub schemas: Schemas,
}

/// The offsets that each topic had when a statement began.
pub type Snapshots = BTreeMap<String, Arc<[Slice]>>;

/// What a query reads.
#[derive(Default)]
pub struct Inputs {
    /// The topics and their columns.
    pub sources: Sources,
    /// The offsets that the topics have.
    pub snapshots: Snapshots,
    /// By their topics. The user may read them.
    pub cached: BTreeMap<String, CachedTable>,
}

impl Cluster {
    /// Finds a query's topics, and their columns in this many records at each end of a partition.
    pub async fn look_up(
        &self,
        select: &Select,
        sample_size: i64,
        cache: Option<&TableCache>,
    ) -> Result<Inputs> {
        let mut inputs = Inputs::default();
        for (name, table) in &select.uses.tables {
            let topic = self.find_topic(&table.topic.value).await?;
            let cache = cache.filter(|_| table.can_be_cached());
            let source = self
                .add_input(&mut inputs, &topic, table, sample_size, cache)
                .await?;
            inputs
                .sources
                .insert(name.clone(), select.uses.apply(table, source)?);
        }
        Ok(inputs)
    }

    /// Finds the columns of the topics whose records a query reads again, after their snapshots have changed.
    pub async fn resample(
        &self,
        select: &Select,
        sample_size: i64,
        inputs: &mut Inputs,
    ) -> Result<()> {
        for (name, table) in &select.uses.tables {
            if !inputs.sources[name].is_latest {
                let topic = self.find_topic(&inputs.sources[name].topic).await?;
                let source = self
                    .add_input(inputs, &topic, table, sample_size, None)
                    .await?;
                inputs
                    .sources
                    .insert(name.clone(), select.uses.apply(table, source)?);
            }
        }
        Ok(())
    }

    async fn add_input(
        &self,
        inputs: &mut Inputs,
        topic: &TopicMetadata,
        table: &Table,
        sample_size: i64,
        cache: Option<&TableCache>,
    ) -> Result<Source> {
        let name = topic.name.to_string();
        loop {
            if let Some(cache) = cache
                && let Some(Current {
                    table,
                    source,
                    slices,
                }) = cache.refresh(self, topic, sample_size).await?
            {
                inputs
                    .snapshots
                    .entry(name.clone())
                    .or_insert(slices.into());
                inputs.cached.insert(name, table);
                return Ok(source);
            }
            if !inputs.snapshots.contains_key(&name) {
                inputs
                    .snapshots
                    .insert(name.clone(), snapshot(&self.client, topic).await?.into());
            }
            let source = self
                .sample(topic, table.sample(), &inputs.snapshots[&name], sample_size)
                .await?;
            // Only the sample shows that it is a continuous table.
            if !cache.is_some_and(|it| source.is_latest && it.add(topic)) {
                return Ok(source);
            }
        }
    }

    /// The topics that the user can see, without the internal ones.
    pub async fn tables(&self) -> Result<Vec<TopicMetadata>> {
        let mut topics = self.client.admin().list_topics().await?;
        topics.retain(|it| !it.is_internal && !it.name.starts_with(SQL_PREFIX));
        Ok(topics)
    }

    /// Fails with [`Denied`] unless the user has this right on the topic.
    pub async fn require(&self, operation: Operation, topic: &str) -> Result<()> {
        self.find_denial(operation, topic)
            .await?
            .map_or(Ok(()), |it| bail!(Denied(it)))
    }

    /// The message for a user who lacks this right on the topic.
    pub async fn find_denial(&self, operation: Operation, topic: &str) -> Result<Option<String>> {
        let answer = self
            .client
            .admin()
            .explain_access(None, None, operation, Resource::topic(topic))
            .await?;
        Ok((answer.enforced && !answer.allowed).then(|| {
            format!(
                "{} isn't authorized for {operation} on topic {topic}",
                answer.principal
            )
        }))
    }

    /// `None` only if the controller doesn't know it either.
    pub async fn topic(&self, name: &str) -> Result<Option<TopicMetadata>> {
        let admin = self.client.admin();
        match admin.describe_topic(name).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => Ok(admin
                .newest_topics()
                .await?
                .into_iter()
                .find(|it| *it.name == *name)),
            found => Ok(Some(found?)),
        }
    }

    async fn find_topic(&self, written: &str) -> Result<TopicMetadata> {
        let exact = self.topic(written).await;
        if let Ok(Some(topic)) = exact {
            return Ok(topic);
        }
        let topics = self.client.admin().list_topics().await?;
        let name = resolve(written, topics.iter().map(|it| &*it.name));
        match (topics.iter().find(|it| Some(&*it.name) == name), exact) {
            (Some(topic), _) => Ok(topic.clone()),
            (None, Err(error)) => Err(error),
            (None, Ok(_)) => bail!(UnknownTopic(written.into())),
        }
    }

    /// Finds a topic's columns in up to `size` records at each end of each slice.
    pub async fn sample(
        &self,
        topic: &TopicMetadata,
        mut sample: Sample,
        slices: &[Slice],
        size: i64,
    ) -> Result<Source> {
        let size = (size / (1 + slices.len() as i64 / FULLY_SAMPLED_PARTITIONS)).max(1);
        let mut reader = Reader::new(&self.client, &topic.name);
        for slice in slices {
            let mut rest = slice.clone();
            // The first records, however many offsets they span, and then the last offsets.
            for _ in 0..2 {
                let mut left = size;
                reader.start(rest.clone(), Until::Offset).await?;
                while let Some(chunk) = reader.next().await? {
                    for record in chunk.records().take(left as usize) {
                        sample.add(&record);
                        (left, rest.offsets.start) = (left - 1, record.offset.0 + 1);
                    }
                    if left == 0 {
                        break;
                    }
                }
                rest.offsets.start = rest.offsets.start.max(rest.offsets.end - size);
            }
        }
        let source = sample.into_source(&topic.name, &self.schemas).await?;
        Ok(Source {
            topic_id: topic.id,
            ..source
        })
    }
}
