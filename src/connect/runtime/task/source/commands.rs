//! [`Commands`]: reads a topic through which users control a source.

use std::time::Duration;

use bytes::Bytes;
use klamm_client::{Client, Consumer, ConsumerConfig, OffsetReset, StartAt};
use klamm_connect::{Data, Error, Record, Result, TopicPositions};
use klamm_model::{Isolation, Offset, Operation, Resource};

use crate::config::check_readable;
use crate::task::{Attempt, Host, Rights, client_error};

/// How long the source is held up if there is no new record.
const FETCH_WAIT: Duration = Duration::from_millis(10);
/// How long it is held up if a partition doesn't answer. The next call tries again.
const READ_TIME_MAX: Duration = Duration::from_secs(2);

pub(super) struct Commands {
    host: Host,
    client: Client,
    rights: Rights,
}

impl Commands {
    pub fn new(Attempt { task, client, .. }: &Attempt<'_>) -> Commands {
        Commands {
            host: task.host.clone(),
            client: client.clone(),
            rights: Rights::new(&task.host, &task.owner),
        }
    }

    pub async fn read(&self, name: &str, positions: &mut TopicPositions) -> Result<Vec<Record>> {
        check_readable(name).map_err(Error::fatal)?;
        self.rights
            .require(Operation::Read, Resource::topic(name))?;
        tokio::time::timeout(READ_TIME_MAX, self.fetch(name, positions))
            .await
            .unwrap_or(Ok(Vec::new()))
    }

    async fn fetch(&self, name: &str, positions: &mut TopicPositions) -> Result<Vec<Record>> {
        let Some(topic) = self.host.image().topic_by_name(name).cloned() else {
            return Ok(Vec::new());
        };
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            max_wait: FETCH_WAIT,
            ..ConsumerConfig::default()
        };
        let mut consumer = self
            .client
            .consumer_with_isolation(config, Isolation::ReadCommitted);
        // With the id, a topic that is created again is read from its beginning.
        let (partitions, key) = (0..topic.partitions.len() as i32, |partition| {
            format!("{}/{partition}", topic.id)
        });
        for partition in partitions.clone() {
            let start =
                StartAt::Offset(Offset(positions.get(&key(partition)).copied().unwrap_or(0)));
            consumer
                .assign(name, partition, start)
                .await
                .map_err(client_error)?;
        }
        let data = |bytes: Option<&[u8]>| Data::schemaless(bytes.map(Bytes::copy_from_slice));
        let is_behind = |consumer: &Consumer, partition| {
            consumer
                .end_offset(name, partition)
                .is_none_or(|end| consumer.position(name, partition) < Some(end))
        };
        let mut records = Vec::new();
        while records.is_empty() && partitions.clone().any(|it| is_behind(&consumer, it)) {
            for batch in consumer
                .poll(FETCH_WAIT)
                .await
                .map_err(client_error)?
                .iter()
            {
                self.rights.access(Operation::Read, name)?;
                records.extend(
                    batch
                        .records()
                        .map(|it| Record::new(name, data(it.value)).with_key(data(it.key))),
                );
            }
        }
        positions
            .extend(partitions.filter_map(|it| Some((key(it), consumer.position(name, it)?.0))));
        Ok(records)
    }
}
