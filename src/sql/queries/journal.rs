//! [`Journal`]: a compacted topic with one partition, as a map of JSON values.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::Result;
use klamm_client::replay::Until;
use klamm_client::{ClientError, NewTopic, ProducerRecord};
use klamm_model::{ErrorCode, Offset, TopicId};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_sql_tables::{Cluster, Reader, Slice, snapshot};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Small segments are compacted sooner. Tombstones must outlast a read, whatever the brokers' default is.
const SETTINGS: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("segment.bytes", "4194304"),
    ("delete.retention.ms", "86400000"),
];

/// What a range of offsets changes.
struct Changes<T> {
    /// The last entry of each key, or `None` for a tombstone.
    entries: BTreeMap<String, Option<Result<T, String>>>,
    records: i64,
    /// Where the read stopped, which may be past the range.
    end: i64,
}

pub struct Journal<T> {
    cluster: Cluster,
    pub topic: String,
    topic_id: TopicId,
    end: Offset,
    /// An entry that can't be read has the reason, and doesn't affect the others.
    pub entries: BTreeMap<String, Result<T, String>>,
}

impl<T: Serialize + DeserializeOwned> Journal<T> {
    pub fn new(cluster: &Cluster, topic: String) -> Self {
        Journal {
            cluster: cluster.clone(),
            topic,
            topic_id: TopicId::NONE,
            end: Offset::ZERO,
            entries: BTreeMap::new(),
        }
    }

    /// As of the last refresh.
    pub fn exists(&self) -> bool {
        self.topic_id != TopicId::NONE
    }

    /// Creates the topic, unless it exists.
    pub async fn create(&self) -> Result<()> {
        match self
            .cluster
            .client
            .admin()
            .create_topic(&new_topic(&self.topic, 1, &SETTINGS))
            .await
        {
            Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Reads what has been written since the last call.
    pub async fn refresh(&mut self) -> Result<()> {
        let topic = self.cluster.topic(&self.topic).await?;
        let id = topic.as_ref().map_or(TopicId::NONE, |it| it.id);
        if id != self.topic_id {
            (self.topic_id, self.end, self.entries) = (id, Offset::ZERO, BTreeMap::new());
        }
        let Some(topic) = topic else {
            return Ok(());
        };
        let admin = self.cluster.client.admin();
        if admin.list_offset(&self.topic, 0, LATEST_TIMESTAMP).await? == self.end {
            return Ok(());
        }
        let all = snapshot(&self.cluster.client, &topic)
            .await?
            .swap_remove(0)
            .offsets;
        let start = self.end.0.max(all.start);
        let mut changes = self.read(start..all.end).await?;
        // Compaction has removed unread records, and one of them may have been a tombstone.
        if changes.records < changes.end - start && !self.entries.is_empty() {
            changes = self.read(all.start..changes.end).await?;
            self.entries.clear();
        }
        for (key, value) in changes.entries {
            match value {
                Some(value) => self.entries.insert(key, value),
                None => self.entries.remove(&key),
            };
        }
        self.end = Offset(changes.end);
        Ok(())
    }

    async fn read(&self, offsets: Range<i64>) -> Result<Changes<T>> {
        let mut changes = Changes {
            entries: BTreeMap::new(),
            records: 0,
            end: offsets.start,
        };
        let mut reader = Reader::new(&self.cluster.client, &self.topic);
        let slice = Slice {
            partition: 0,
            offsets,
        };
        reader.start(slice, Until::CaughtUp).await?;
        let parse = |json: &[u8]| {
            serde_json::from_slice(json).map_err(|it| format!("this release can't read it: {it}"))
        };
        while let Some(chunk) = reader.next().await? {
            for record in chunk.records() {
                let key = String::from_utf8_lossy(record.key.unwrap_or_default());
                let entry = record.value.map(parse);
                changes.entries.insert(key.into_owned(), entry);
                changes.records += 1;
            }
            changes.end = chunk.slice.offsets.end;
        }
        Ok(changes)
    }

    /// Sets or removes an entry. Returns `false` instead if anything has been written since the last refresh.
    pub async fn try_set(&mut self, key: &str, value: Option<&T>) -> Result<bool> {
        let value = value.map(serde_json::to_vec).transpose()?;
        let record = ProducerRecord {
            value: value.as_deref(),
            ..ProducerRecord::to(&self.topic).key(key.as_bytes())
        };
        let is_outdated = |error: &ClientError| error.code() == Some(ErrorCode::UnexpectedOffset);
        match self
            .cluster
            .client
            .appender(&self.topic, 0)
            .append(self.end, &[record])
            .await
        {
            Err(error) if is_outdated(&error) => Ok(false),
            appended => Ok(appended.map(|_| true)?),
        }
    }
}

pub fn new_topic(name: &str, partitions: i32, settings: &[(&str, &str)]) -> NewTopic {
    NewTopic {
        name: name.into(),
        partitions: Some(partitions),
        configs: settings
            .iter()
            .map(|&(key, value)| (key.into(), value.into()))
            .collect(),
        ..NewTopic::default()
    }
}
