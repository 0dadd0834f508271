//! [`SetTopic`]: the compacted topic with the sets of one source.
//!
//! A record's key is the set's number in four bytes, followed by the member. Its value is empty, or null for a removal. Like
//! the offsets, the topic belongs to the runtime, so the connector's user needs no rights for it.

use std::time::Duration;

use klamm_client::{
    Client, ClientError, ConsumerConfig, NewTopic, OffsetReset, ProducerRecord, StartAt, murmur2,
};
use klamm_connect::{Error, Result, SetChange, SetPage, SetPosition};
use klamm_model::{ErrorCode, Isolation, Offset};

use crate::task::{Host, client_error};

const PREFIX: &str = "_klamm-connect.";
/// How much of the connector's name its topic's name has.
const NAME_CHARS_MAX: usize = 100;
/// Reading a set skips the others in its partition.
const PARTITIONS: i32 = 4;
const CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.bytes", "67108864"),
    ("segment.ms", "3600000"),
    ("delete.retention.ms", "3600000"),
];
/// How long the source is held up if there is no new record.
const FETCH_WAIT: Duration = Duration::from_millis(10);
/// How long it is held up if the partition doesn't answer. The next call tries again.
const READ_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct SetTopic {
    host: Host,
    client: Client,
    name: String,
}

/// A [`SetChange`] as it is stored.
pub struct StoredChange {
    partition: i32,
    key: Vec<u8>,
    is_added: bool,
}

impl StoredChange {
    pub fn new(change: &SetChange) -> StoredChange {
        StoredChange {
            partition: partition_of(change.set),
            key: [&change.set.to_be_bytes(), change.member.as_bytes()].concat(),
            is_added: change.is_added,
        }
    }

    pub fn size(&self) -> usize {
        size_of::<StoredChange>() + self.key.len()
    }
}

impl SetTopic {
    pub fn new(host: &Host, client: &Client, connector: &str) -> SetTopic {
        let valid = |char: char| {
            if char.is_ascii_alphanumeric() {
                char
            } else {
                '-'
            }
        };
        let readable = String::from_iter(connector.chars().map(valid).take(NAME_CHARS_MAX));
        SetTopic {
            host: host.clone(),
            client: client.clone(),
            name: format!("{PREFIX}{readable}.{:08x}", murmur2(connector.as_bytes())),
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn record<'a>(&'a self, change: &'a StoredChange) -> ProducerRecord<'a> {
        let record = ProducerRecord::to(&self.name).partition(change.partition);
        ProducerRecord {
            value: change.is_added.then_some(&[]),
            ..record.key(&change.key)
        }
    }

    /// Does nothing if it exists. -1 is the cluster's default.
    pub async fn create(&self, replication_factor: i16) -> Result<()> {
        if self.host.image().topic_by_name(&self.name).is_some() {
            return Ok(());
        }
        let topic = NewTopic {
            name: self.name.clone(),
            partitions: Some(PARTITIONS),
            replication_factor: (replication_factor > 0).then_some(replication_factor),
            configs: CONFIGS
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
            ..NewTopic::default()
        };
        let created = self.client.admin().create_topic(&topic).await;
        ignoring(ErrorCode::TopicAlreadyExists, created).map_err(|error| {
            Error::retriable(format!("can't create topic {}: {error}", self.name))
        })?;
        self.host.current_image().await.map(drop)
    }

    pub async fn delete(&self) -> Result<()> {
        if self
            .host
            .current_image()
            .await?
            .topic_by_name(&self.name)
            .is_none()
        {
            return Ok(());
        }
        let deleted = self.client.admin().delete_topic(&self.name).await;
        ignoring(ErrorCode::UnknownTopicOrPartition, deleted).map_err(client_error)
    }

    pub async fn read(&self, set: u32, from: SetPosition) -> Result<SetPage> {
        let mut page = SetPage {
            changes: Vec::new(),
            end: from,
        };
        match tokio::time::timeout(READ_TIME_MAX, self.fetch(set, &mut page)).await {
            Ok(Err(error)) => Err(client_error(error)),
            _ => Ok(page),
        }
    }

    async fn fetch(&self, set: u32, page: &mut SetPage) -> Result<(), ClientError> {
        let Some(id) = self
            .host
            .image()
            .topic_by_name(&self.name)
            .map(|topic| topic.id)
        else {
            return Ok(());
        };
        // A topic that is created again is read from its beginning.
        let (log, partition) = (id.0.as_u64_pair().1, partition_of(set));
        let start = Offset(if page.end.0 == log { page.end.1 } else { 0 });
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            max_wait: FETCH_WAIT,
            ..ConsumerConfig::default()
        };
        let mut consumer = self
            .client
            .consumer_with_isolation(config, Isolation::ReadCommitted);
        consumer
            .assign(&self.name, partition, StartAt::Offset(start))
            .await?;
        loop {
            for batch in &consumer.poll(FETCH_WAIT).await? {
                page.changes.extend(batch.records().filter_map(|record| {
                    let member = record.key?.strip_prefix(&set.to_be_bytes())?;
                    let member = String::from_utf8_lossy(member).into();
                    let change = SetChange::new(set, member, record.value.is_some());
                    Some((change, (log, record.offset.0 + 1)))
                }));
            }
            let position = consumer.position(&self.name, partition).unwrap_or(start);
            if position != start
                || consumer
                    .end_offset(&self.name, partition)
                    .is_some_and(|end| end <= position)
            {
                page.end = (log, position.0);
                return Ok(());
            }
        }
    }
}

fn partition_of(set: u32) -> i32 {
    (set % PARTITIONS as u32) as i32
}

fn ignoring(code: ErrorCode, outcome: Result<(), ClientError>) -> Result<(), ClientError> {
    match outcome {
        Err(error) if error.code() == Some(code) => Ok(()),
        outcome => outcome,
    }
}
