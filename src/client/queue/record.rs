//! A record that a queue consumer holds.

use std::sync::Arc;
use std::time::Duration;

use crate::ConsumerConfig;
use klamm_model::{BrokerId, Offset, Timestamp, TopicId};
use klamm_protocol::share_fetch::PartitionData;
use klamm_record::{Batch, RecordError};

/// A record that is locked for one [`QueueConsumer`](super::QueueConsumer).
#[derive(Clone, Debug)]
pub struct QueueRecord {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: i32,
    /// Its offset there.
    pub offset: Offset,
    /// The producer's timestamp, or the leader's.
    pub timestamp: Timestamp,
    /// `None` and an empty key are different.
    pub key: Option<Vec<u8>>,
    /// `None` is a tombstone.
    pub value: Option<Vec<u8>>,
    /// Names and values, in the producer's order.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
    /// 1 for its first delivery.
    pub delivery_count: i16,
    /// How long its lock lasts unless it is renewed.
    pub lock_duration: Duration,
    pub(super) topic_id: TopicId,
    pub(super) broker: BrokerId,
}

/// What the records of a topic in one response have in common.
pub(super) struct Source {
    pub topic: Arc<str>,
    pub topic_id: TopicId,
    pub broker: BrokerId,
    pub lock_duration: Duration,
}

impl Source {
    /// The acquired records among those that were sent.
    pub fn records(&self, data: &PartitionData) -> Result<Vec<QueueRecord>, RecordError> {
        let (mut records, ranges) = (Vec::new(), &data.acquired_records);
        for batch in Batch::parse_all(data.records.0.clone())? {
            for record in &batch.records(ConsumerConfig::default().records_bytes_max)? {
                let record = record?;
                let range = ranges.get(ranges.partition_point(|it| it.last_offset < record.offset));
                records.extend(
                    range
                        .filter(|it| it.first_offset <= record.offset)
                        .map(|range| QueueRecord {
                            topic: self.topic.clone(),
                            partition: data.partition_index,
                            offset: record.offset,
                            timestamp: record.timestamp,
                            key: record.key.map(Vec::from),
                            value: record.value.map(Vec::from),
                            headers: record
                                .headers
                                .iter()
                                .map(|it| (it.key.into(), it.value.map(Vec::from)))
                                .collect(),
                            delivery_count: range.delivery_count,
                            lock_duration: self.lock_duration,
                            topic_id: self.topic_id,
                            broker: self.broker,
                        }),
                );
            }
        }
        Ok(records)
    }
}
