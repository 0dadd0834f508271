//! [`Reader`]: reads parts of a topic, one after the other.

use std::ops::Range;
use std::time::Duration;

use klamm_client::{Batches, Client, ClientError, Consumer, ConsumerConfig, FetchedBatch, StartAt};
use klamm_model::Offset;
use klamm_record::RecordView;

/// A poll doesn't return early for markers, with which a partition may end.
const POLL_TIMEOUT: Duration = Duration::from_millis(5);
/// The records of one poll should stay in the processor's cache.
const POLL_BYTES: usize = 512 << 10;

/// Some offsets of a partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Slice {
    pub partition: i32,
    pub offsets: Range<i64>,
}

impl Slice {
    pub fn len(&self) -> i64 {
        (self.offsets.end - self.offsets.start).max(0)
    }
}

pub struct Reader {
    consumer: Consumer,
    topic: String,
    rest: Slice,
}

/// Consecutive records.
pub struct Chunk {
    batches: Batches,
    pub slice: Slice,
}

impl Chunk {
    pub fn records(&self) -> impl Iterator<Item = RecordView<'_>> {
        let records = self.batches.iter().flat_map(FetchedBatch::records);
        records.take_while(|it| it.offset.0 < self.slice.offsets.end)
    }
}

impl Reader {
    pub fn new(client: &Client, topic: &str) -> Reader {
        Reader::with_fetches_of(ConsumerConfig::default().partition_bytes_max, client, topic)
    }

    pub fn with_fetches_of(bytes: i32, client: &Client, topic: &str) -> Reader {
        let config = ConsumerConfig {
            partition_bytes_max: bytes,
            poll_bytes_max: POLL_BYTES,
            ..ConsumerConfig::default()
        };
        Reader {
            consumer: client.consumer(config),
            topic: topic.into(),
            rest: Slice::default(),
        }
    }

    pub async fn start(&mut self, slice: Slice) -> Result<(), ClientError> {
        self.consumer.unassign(&self.topic, self.rest.partition);
        self.rest = slice;
        if !self.rest.offsets.is_empty() {
            let start = StartAt::Offset(Offset(self.rest.offsets.start));
            self.consumer
                .assign(&self.topic, self.rest.partition, start)
                .await?;
        }
        Ok(())
    }

    /// `None` at the end of the slice.
    pub async fn next(&mut self) -> Result<Option<Chunk>, ClientError> {
        self.poll(false).await
    }

    /// Like [`Reader::next`], but the slice grows with its partition. Compaction may replace a key's record by a later one.
    pub async fn next_until_caught_up(&mut self) -> Result<Option<Chunk>, ClientError> {
        self.poll(true).await
    }

    async fn poll(&mut self, follows: bool) -> Result<Option<Chunk>, ClientError> {
        let Slice {
            partition,
            ref mut offsets,
        } = self.rest;
        if offsets.is_empty() {
            return Ok(None);
        }
        let batches = self.consumer.poll(POLL_TIMEOUT).await?;
        let position = self
            .consumer
            .position(&self.topic, partition)
            .map_or(offsets.start, |it| it.0);
        let start = offsets.start;
        // Only a gap can have held a record that was replaced.
        if follows && (batches.records_len() as i64) < position - offsets.start {
            offsets.end = offsets.end.max(
                self.consumer
                    .end_offset(&self.topic, partition)
                    .unwrap_or_default()
                    .0,
            );
        }
        offsets.start = position.min(offsets.end);
        Ok(Some(Chunk {
            batches,
            slice: Slice {
                partition,
                offsets: start..offsets.start,
            },
        }))
    }
}
